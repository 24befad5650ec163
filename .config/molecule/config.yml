---
# What every scenario shares.

# Else a copy of the collection goes to ~/.ansible/collections and wins over the checkout.
prerun: false

# All that is needed is in .venv.
dependency:
  name: galaxy
  enabled: false

ansible:
  env:
    # Speed and safety as in daily use, instead of settings made by Molecule.
    ANSIBLE_CONFIG: ${MOLECULE_PROJECT_DIRECTORY}/ansible.cfg
  # as in a user's scenario: docs/molecule.md
  playbooks:
    create: ${MOLECULE_PROJECT_DIRECTORY}/playbooks/molecule/create.yml
    destroy: ${MOLECULE_PROJECT_DIRECTORY}/playbooks/molecule/destroy.yml

verifier:
  name: testinfra
  options:
    hosts: ansible://machines
