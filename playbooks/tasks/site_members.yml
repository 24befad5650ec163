---
# After certificates, as a cluster that runs is asked whether its members can go to that release.
- name: site_members | Install the etcd release
  ansible.builtin.include_role:
    name: flotilla.cluster.etcd
    tasks_from: release
    rolespec_validate: false
  when: __site.due.release

- name: site_members | Decide how etcd members start
  ansible.builtin.include_role:
    name: flotilla.cluster.etcd
    tasks_from: closer
    rolespec_validate: false
  when: __site.due.start
