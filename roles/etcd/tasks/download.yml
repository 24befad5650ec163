---
- name: download | Download the archive to the controller
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: fetch_release
    rolespec_validate: false
  vars:
    bootstrap_release: "{{ __etcd_plan.release | combine({'name': 'etcd'}) }}"
