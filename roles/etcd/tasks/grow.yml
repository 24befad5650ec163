---
# Hosts that came into the group become members one by one. The cluster has its majority all the while.
- name: grow | Show what would be done
  ansible.builtin.debug:
    msg: "{{ __etcd_plan.join | join(', ') }} would join the members of etcd."
  changed_when: true
  when: ansible_check_mode
  run_once: true

- name: grow | Join the new members
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  when: not ansible_check_mode
  block:
    - name: grow | Join the next host
      ansible.builtin.include_tasks: join.yml
      loop: "{{ __etcd_plan.join }}"
      loop_control:
        loop_var: __etcd_joiner

    - name: grow | Inspect all hosts again
      ansible.builtin.include_tasks: look.yml
