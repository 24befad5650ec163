---
# Saves a verified snapshot on the first host of the group that can be reached, in etcd_backup_directory, and keeps the newest
# ones. The controller gets a copy, in etcd_backup_fetch_to.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"

- name: Back up etcd
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Save a snapshot
      ansible.builtin.include_role:
        name: flotilla.cluster.etcd
        tasks_from: backup
        rolespec_validate: false
