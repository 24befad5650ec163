---
# Restores the whole cluster from a snapshot: -e etcd_restore_snapshot=FILE -e etcd_confirm=<etcd_token>.
# The old data stays on the hosts, next to the new data.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
    __optional_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Restore etcd
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Restore all members
      ansible.builtin.include_role:
        name: flotilla.cluster.etcd
        tasks_from: restore
        rolespec_validate: false

- name: Point fleet at the restored cluster
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Accept fleet's registry, or explain how
      ansible.builtin.import_tasks: tasks/accept_registry.yml
