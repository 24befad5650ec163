---
- name: look | Check for an existing cluster and data
  flotilla.cluster.etcd_cluster_info:
    request_timeout: 2
    data_dir: "{{ etcd_data_dir }}"
    bootstrap_file: "{{ __etcd_plan.bootstrap_file }}"
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.login }}"
  register: __etcd_seen

- name: look | Plan again
  ansible.builtin.include_tasks: decide.yml
