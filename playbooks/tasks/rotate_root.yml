---
# The controller's file comes first. If the play is killed in between, recover_secrets.yml finishes.
- name: rotate_root | Create a new password for etcd's user root
  flotilla.cluster.decision:
    about: secret_rotation
    given: {step: root}
  register: __new_root
  run_once: true

- name: rotate_root | Set it in etcd
  ansible.builtin.include_role:
    name: flotilla.cluster.etcd
    tasks_from: root_password
    rolespec_validate: false
  vars:
    __etcd_root_password: "{{ __new_root.root_password }}"
