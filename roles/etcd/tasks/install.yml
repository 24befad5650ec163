---
- name: install | Download the release before the host is changed
  ansible.builtin.include_tasks: download.yml
  when: "'download' in __flotilla_plan.hosts[inventory_hostname].due"

- name: install | Install packages
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: change
    rolespec_validate: false
  when: __flotilla_plan.hosts[inventory_hostname].packages | length > 0

- name: install | Install a release
  ansible.builtin.include_tasks: release.yml
  when: __etcd_plan.release_due
