---
# Entry point for playbooks that have something of their own to do between the checks and the first change.
- name: check | Inspect the hosts
  ansible.builtin.import_tasks: look.yml

# Included, as what runs once asks only the first host whether it is to run at all.
- name: check | Run the preflight and plan each host
  ansible.builtin.include_tasks: decide.yml
