---
- name: site_finish | Restart members of etcd
  ansible.builtin.include_role:
    name: flotilla.cluster.etcd
    tasks_from: after
    rolespec_validate: false
  when: __site.etcd is not none

- name: site_finish | Make fleet's users, and wait for it
  ansible.builtin.include_role:
    name: flotilla.cluster.fleet
    tasks_from: after
    rolespec_validate: false
  when: __site.fleet is not none
