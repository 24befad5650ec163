---
- name: release | Check whether the host has the version
  ansible.builtin.stat:
    path: "{{ __etcd_plan.release.directory }}/etcd"
  register: __etcd_unpacked

# A version that is there may be an old one, or one that an upgrade which was killed has brought.
- name: release | Check that members can run this version
  ansible.builtin.include_tasks: gate.yml

- name: release | Fetch the release
  ansible.builtin.include_tasks: download.yml
  when:
    - not __etcd_unpacked.stat.exists
    - not ansible_check_mode

- name: release | Install the release
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: install_release
    rolespec_validate: false
  vars:
    bootstrap_release: "{{ __etcd_plan.release | combine({'name': 'etcd'}) }}"
  when: not __etcd_unpacked.stat.exists
