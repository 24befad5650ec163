---
- name: Look at the host, and decide what it gets
  ansible.builtin.import_tasks: plan.yml

- name: Install the packages or the release that the host lacks
  ansible.builtin.import_tasks: install.yml

- name: Find out whether the member forms a cluster or joins one, and refuse what could lose data
  ansible.builtin.include_tasks: closer.yml
  when: __etcd_plan.unclear

- name: Keep the member as described
  flotilla.cluster.host_service:
    services: ["{{ __etcd_plan.service }}"]
  register: __flotilla_services # noqa: var-naming[no-role-prefix] a play may run several roles' services in one task

- name: Restart members that are due one at a time, and delete the discovery token
  ansible.builtin.import_tasks: after.yml
