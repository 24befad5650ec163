---
- name: roll | Restart members that need it
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  block:
    - name: roll | Require a healthy cluster
      flotilla.cluster.etcd_cluster_info:
        members: "{{ __etcd_access.names }}"
        wait: true
      register: __etcd_whole
      run_once: true

    # All hosts that are due go through the same list, so that each waits for those before it.
    - name: roll | Restart the next member
      ansible.builtin.include_tasks: roll_next.yml
      loop: "{{ __etcd_whole.restart_order }}"
      loop_control:
        loop_var: __etcd_rolling
