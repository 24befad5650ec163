---
# Entry point of its own, so that a play can make sure of the archive before it changes any host.
- name: fetch | Choose the release
  ansible.builtin.include_tasks: plan.yml
  when: __flotilla_roles is not defined

- name: fetch | Download the archive to the controller
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: fetch_release
    rolespec_validate: false
  vars:
    bootstrap_release: "{{ __etcd_plan.release | combine({'name': 'etcd'}) }}"
  when: __etcd_plan.release is not none
