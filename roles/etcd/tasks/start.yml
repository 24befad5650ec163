---
- name: start | Run the member
  flotilla.cluster.host_service:
    services: ["{{ __etcd_plan.service | combine({'restart': 'auto'}) }}"]

- name: start | Set root's password
  ansible.builtin.include_tasks: root_password.yml
  when: __etcd_root_password | default('') != ''

- name: start | Wait for the whole cluster
  flotilla.cluster.etcd_cluster_info:
    members: "{{ __etcd_access.names }}"
    wait: true
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  run_once: true
