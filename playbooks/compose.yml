---
# Deploys compose files to all machines; docs/from-compose.md says how each key is translated.
#   ansible-playbook -i INVENTORY flotilla.cluster.compose -e compose=shop/compose.yaml     (several with commas, or a folder)
#   ... -e service_application=staging    under another name than docker compose would give it
#   ... -e service_state=absent           removes it; volumes stay on the machines
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Deploy compose files
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  roles:
    - role: flotilla.cluster.service
      vars:
        # paths begin where the command is called
        service_compose: "{{ [here] | product(given.split(',')) | map('path_join') }}"
        given: "{{ compose | default(undef(hint='compose is not set: name the file with -e compose=shop/compose.yaml')) }}"
        here: "{{ '.' | realpath }}"
