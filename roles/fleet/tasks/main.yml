---
- name: Inspect and plan the host
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: plan
    rolespec_validate: false
  vars:
    bootstrap_asking_role: fleet

- name: Install packages
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: change
    rolespec_validate: false
  when: __flotilla_plan.hosts[inventory_hostname].packages | length > 0

- name: Create a virtual environment
  ansible.builtin.include_tasks: venv.yml
  when: __fleet_plan.venv != ''

- name: Run fleet
  flotilla.cluster.host_service:
    services: ["{{ __fleet_plan.service }}"]
  register: __flotilla_services # noqa: var-naming[no-role-prefix] a play may run several roles' services in one task

- name: Create etcd users, wait for fleet, and install CoreOS compatibility
  ansible.builtin.import_tasks: after.yml
