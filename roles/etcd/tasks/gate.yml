---
# Before another version comes to a host: a crash of etcd would start it, so later is too late.
- name: gate | Query the members' versions
  flotilla.cluster.etcd_cluster_info:
    request_timeout: 2
    timeout: 10
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.login }}"
  register: __etcd_running
  run_once: true

- name: gate | Reject an unsupported version step
  flotilla.cluster.decision:
    about: etcd_upgrade
    given:
      running: "{{ __etcd_running.members }}"
      target: "{{ __etcd_plan.wanted.version }}"
      flushes: "{{ __etcd_flushed | default(false) }}"
  when: __etcd_running.members | length > 0
  run_once: true
