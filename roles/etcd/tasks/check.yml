---
# Entry point: fails before certificates, quota or disk run out, and tells each finding in a sentence. Changes nothing.
- name: check | Find the members
  ansible.builtin.include_tasks: read_inventory.yml
  when: __etcd_upgrading is not defined

- name: check | Inspect each host
  flotilla.cluster.etcd_cluster_info:
    cluster: false
    data_dir: "{{ etcd_data_dir }}"
    certificates: "{{ __etcd_plan.certificates }}"
    limits: &limits
      quota: "{{ etcd_check_quota }}"
      disk: "{{ etcd_check_disk }}"
  register: __etcd_seen

# By the first host that could be looked at
- name: check | Query the cluster
  flotilla.cluster.etcd_cluster_info:
    members: "{{ __etcd_access.names }}"
    hash: true
    limits: *limits
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  register: __etcd_check_cluster
  run_once: true

- name: check | Collect the findings
  flotilla.cluster.decision:
    about: etcd_check
    gather: [__etcd_seen]
    given:
      etcd: "{{ __etcd_check_cluster }}"
    refuse: false
  register: __etcd_checked
  run_once: true

- name: check | Show the findings
  ansible.builtin.debug:
    msg: "{{ __etcd_checked.problems or ['nothing runs out'] }}"
  run_once: true

- name: check | Fail if there are findings
  ansible.builtin.fail:
    msg: "findings: {{ __etcd_checked.problems | length }}, each of them told above"
  when: __etcd_checked.problems | length > 0
  run_once: true
