---
# Molecule's step create: a local host (systemd-nspawn) for each platform. See docs/molecule.md.
- name: Create
  hosts: localhost
  gather_facts: false
  strategy: linear
  vars:
    ansible_connection: flotilla.cluster.controller
  tasks:
    - name: Create and start the local hosts
      flotilla.cluster.molecule_cluster:
        step: create

    - name: Read the new inventory
      ansible.builtin.meta: refresh_inventory

    - name: Check that the inventory leads to test machines only
      flotilla.cluster.molecule_cluster:
        step: check
