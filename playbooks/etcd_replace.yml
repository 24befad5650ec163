---
# Replaces a member that has lost its disk: -e etcd_replace_host=HOST.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"

- name: Replace a member of etcd
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Prepare the hosts
      ansible.builtin.import_tasks: tasks/etcd_hosts.yml

    - name: Replace the member
      ansible.builtin.include_role:
        name: flotilla.cluster.etcd
        tasks_from: replace
        rolespec_validate: false
