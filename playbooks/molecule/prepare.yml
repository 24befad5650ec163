---
# Molecule's step prepare, for the drivers docker and podman. Local hosts do not need it. See docs/molecule.md.
- name: Prepare
  hosts: localhost
  gather_facts: false
  strategy: linear
  vars:
    ansible_connection: flotilla.cluster.controller
  tasks:
    - name: Make the containers fit for site.yml
      flotilla.cluster.molecule_cluster:
        step: prepare

    - name: Read the new inventory
      ansible.builtin.meta: refresh_inventory

    - name: Check that the inventory leads to test machines only
      flotilla.cluster.molecule_cluster:
        step: check
