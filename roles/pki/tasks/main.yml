---
- name: Inspect and plan the host
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: plan
    rolespec_validate: false
  vars:
    bootstrap_asking_role: pki

# The first look tells where keys and certificates are as the last run left them.
- name: Install packages, and sign the certificates that are due
  ansible.builtin.include_tasks: make.yml
  when: __flotilla_plan.hosts[inventory_hostname].prepare

- name: Enable or disable certificate renewal on the host
  flotilla.cluster.host_service:
    services: "{{ __pki_plan.services }}"
  when: __pki_plan.services | length > 0
