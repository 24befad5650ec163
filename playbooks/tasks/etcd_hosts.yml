---
# For plays in which hosts join etcd: new machines get packages, keys and certificates first, as site.yml would do it.
- name: etcd_hosts | Inspect the hosts and plan the cluster
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: check
    rolespec_validate: false
  vars:
    __flotilla_roles: [bootstrap, pki, etcd]

- name: etcd_hosts | Install packages and set host names
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: change
    rolespec_validate: false

- name: etcd_hosts | Create keys and certificates
  ansible.builtin.include_role:
    name: flotilla.cluster.pki
    rolespec_validate: false
