---
- name: Inspect and plan the host
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: plan
    rolespec_validate: false
  vars:
    bootstrap_asking_role: network

- name: Check that the hosts reach one another
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: ports
    rolespec_validate: false
  when: "'ports' in __flotilla_plan.hosts[inventory_hostname].due"

- name: Install packages
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: change
    rolespec_validate: false
  when: __flotilla_plan.hosts[inventory_hostname].packages | length > 0

- name: Run the supervisor
  flotilla.cluster.host_service:
    services: "{{ __flotilla_plan.hosts[inventory_hostname].network.services }}"
  register: __network_services

- name: Wait for the other machines
  ansible.builtin.include_tasks: wait.yml
  when:
    - __network_services.services['flotilla-supervisor.service'].changed
    - not ansible_check_mode
