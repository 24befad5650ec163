---
# Matches the members to the inventory: new hosts join one by one. A member that has left the group is removed when
# it is named: -e etcd_scale_remove=core-05 (several with commas).
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"

- name: Grow or shrink etcd
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Prepare the hosts
      ansible.builtin.import_tasks: tasks/etcd_hosts.yml

    - name: Change the members
      ansible.builtin.include_role:
        name: flotilla.cluster.etcd
        tasks_from: scale
        rolespec_validate: false
