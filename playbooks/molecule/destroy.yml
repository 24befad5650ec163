---
# Molecule's step destroy, for the local hosts of create.yml. See docs/molecule.md.
- name: Destroy
  hosts: localhost
  gather_facts: false
  strategy: linear
  vars:
    ansible_connection: flotilla.cluster.controller
  tasks:
    - name: Remove the local hosts, their network and their secrets
      flotilla.cluster.molecule_cluster:
        step: destroy
