---
# How a role that runs alone begins: it looks at the host, and decides what that gets of it.
- name: plan | Inspect the host and read its variables
  ansible.builtin.import_tasks: ask.yml

- name: plan | Plan the host
  ansible.builtin.include_tasks: decide.yml
