---
# Fails if certificates will soon expire or quota or disk space will soon run out, and explains each problem. Changes nothing.
# Run it from a timer, and alert on failure.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"

- name: Check etcd
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  tasks:
    - name: Check etcd's limits
      ansible.builtin.include_role:
        name: flotilla.cluster.etcd
        tasks_from: check
        rolespec_validate: false
