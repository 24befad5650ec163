---
- name: make | Install packages
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: change
    rolespec_validate: false
  when: __flotilla_plan.hosts[inventory_hostname].packages | length > 0

- name: make | Request and sign certificates
  ansible.builtin.import_tasks: sign.yml

- name: make | Install the signed certificates
  ansible.builtin.import_tasks: install.yml
