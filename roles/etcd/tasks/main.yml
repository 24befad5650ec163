---
- name: Inspect and plan the host
  ansible.builtin.import_tasks: plan.yml

# The hosts answer one another, so all must take part. One that joins runs this file alone, after they have.
- name: Check that the hosts reach one another
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: ports
    rolespec_validate: false
  when:
    - __etcd_joiner is not defined
    - "'ports' in __flotilla_plan.hosts[inventory_hostname].due"

- name: Install missing packages or the release
  ansible.builtin.import_tasks: install.yml

- name: Decide whether the member forms or joins a cluster, and reject data loss
  ansible.builtin.include_tasks: bootstrap_mode.yml
  when: __etcd_plan.unclear

- name: Configure and run the member
  flotilla.cluster.host_service:
    services: ["{{ __etcd_plan.service }}", "{{ __etcd_plan.timer }}"]
  register: __flotilla_services # noqa: var-naming[no-role-prefix] a play may run several roles' services in one task

- name: Restart members one at a time
  ansible.builtin.include_tasks: roll.yml
  when: "'etcd.service' in __flotilla_services.pending"

- name: Delete the discovery token
  ansible.builtin.include_tasks: discovered.yml
  when:
    - __etcd_plan.token_left
    - not ansible_check_mode

- name: Fetch the newest daily snapshot
  ansible.builtin.include_tasks: fetch_daily.yml
  when: __etcd_joiner is not defined
