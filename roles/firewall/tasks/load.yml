---
- name: load | Let a new host through the firewall of other hosts
  ansible.builtin.import_tasks: admit_all.yml

- name: load | Load the host's own rules
  ansible.builtin.import_tasks: rules.yml
