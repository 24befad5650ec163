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

- name: Leave starting HAProxy to fleet
  ansible.builtin.include_tasks: haproxy.yml
  when: __fleet_plan.installs_haproxy

- name: Create a virtual environment
  ansible.builtin.include_tasks: venv.yml
  when: __fleet_plan.venv != ''

- name: Run fleet
  flotilla.cluster.host_service:
    services: ["{{ __fleet_plan.service }}"]
  register: __flotilla_services # noqa: var-naming[no-role-prefix] a play may run several roles' services in one task

- name: Update fleet's users in etcd
  ansible.builtin.include_tasks: users.yml
  when: __flotilla_plan.users_later

- name: Wait for fleet
  ansible.builtin.include_tasks: wait.yml
  when:
    - not __flotilla_services.services['fleet.service'].ready
    - not ansible_check_mode

- name: Install or remove CoreOS compatibility
  ansible.builtin.include_tasks: "{{ 'coreos' if __fleet_plan.coreos_wanted else 'coreos_absent' }}.yml"
  when: __fleet_plan.coreos_due
