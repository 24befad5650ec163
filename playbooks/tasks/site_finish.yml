---
- name: site_finish | Restart etcd members
  ansible.builtin.include_role:
    name: flotilla.cluster.etcd
    tasks_from: after
    rolespec_validate: false
  when: __site.etcd is not none

- name: site_finish | Create fleet's etcd users, and wait for fleet
  ansible.builtin.include_role:
    name: flotilla.cluster.fleet
    tasks_from: after
    rolespec_validate: false
  when: __site.fleet is not none
