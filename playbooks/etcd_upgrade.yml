---
# Upgrades the members to the version that the inventory asks for (etcd_source: release, etcd_release_version), one after
# the other. One minor version at a time: 3.4, 3.5, 3.6, 3.7.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"

- name: Upgrade etcd
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Upgrade the members
      ansible.builtin.include_role:
        name: flotilla.cluster.etcd
        tasks_from: upgrade
        rolespec_validate: false
