---
# A member that runs by now was none when an earlier role looked.
- name: plan | Inspect the host
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: "{{ 'look' if __flotilla_services is defined else 'ask' }}"
    rolespec_validate: false
  vars:
    bootstrap_asking_role: etcd

- name: plan | Plan the host
  ansible.builtin.include_tasks: decide.yml
