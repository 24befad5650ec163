---
- name: check_secrets | Require that the controller has the secrets that the hosts have
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: check
    rolespec_validate: false
  vars:
    __flotilla_roles: [bootstrap, pki, etcd, docker, fleet]
