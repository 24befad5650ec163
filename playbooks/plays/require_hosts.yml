---
# The first play of every playbook. Ansible skips a play whose pattern matches no host, and exits with 0.
# __required_groups and __optional_groups map variables to the groups that they name. One of the required groups must have a host.
- name: Check the inventory
  # The groups come first, in this order: the decision reads from the pattern what Ansible took the variables to be.
  hosts: "{{ __groups.values() | list + ['all', 'localhost'] }}"
  gather_facts: false
  strategy: linear
  vars:
    __groups: "{{ __required_groups | default({}) | combine(__optional_groups | default({})) }}"
  tasks:
    - name: Require hosts in the playbook's groups
      flotilla.cluster.decision:
        about: groups
        given:
          named: "{{ __groups | dict2items }}"
          required: "{{ __required_groups | list }}"
      run_once: true
