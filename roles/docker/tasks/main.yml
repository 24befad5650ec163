---
- name: Inspect and plan the host
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: plan
    rolespec_validate: false
  vars:
    bootstrap_asking_role: docker

- name: Install packages
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: change
    rolespec_validate: false
  when: __flotilla_plan.hosts[inventory_hostname].packages | length > 0

- name: Install from docker's own repository
  ansible.builtin.include_tasks: repository.yml
  when: __docker_plan.repository is not none and __docker_plan.repository.due | length > 0

- name: Run docker
  flotilla.cluster.host_service:
    services: "{{ __docker_plan.services }}"
  register: __flotilla_services # noqa: var-naming[no-role-prefix] a play may run several roles' services in one task
