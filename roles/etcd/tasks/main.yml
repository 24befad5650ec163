---
- name: Inspect and plan the host
  ansible.builtin.import_tasks: plan.yml

- name: Install missing packages or the release
  ansible.builtin.import_tasks: install.yml

- name: Decide whether the member forms or joins a cluster, and reject data loss
  ansible.builtin.include_tasks: closer.yml
  when: __etcd_plan.unclear

- name: Configure and run the member
  flotilla.cluster.host_service:
    services: ["{{ __etcd_plan.service }}"]
  register: __flotilla_services # noqa: var-naming[no-role-prefix] a play may run several roles' services in one task

- name: Roll members that need a restart, and delete the discovery token
  ansible.builtin.import_tasks: after.yml
