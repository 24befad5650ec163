---
- name: Look at the host, and decide what it gets
  ansible.builtin.import_tasks: plan.yml

- name: Get ready
  ansible.builtin.include_tasks: ready.yml
  when: __flotilla_plan.hosts[inventory_hostname].prepare

- name: Keep the member as described
  flotilla.cluster.host_service:
    services: ["{{ __etcd_plan.service }}"]
  register: __flotilla_services # noqa: var-naming[no-role-prefix] a play may run several roles' services in one task

- name: Finish
  ansible.builtin.include_tasks: after.yml
  when: __etcd_pending or __etcd_plan.token_left
