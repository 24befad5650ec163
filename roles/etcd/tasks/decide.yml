---
- name: decide | Plan all members
  flotilla.cluster.cluster_plan:
    roles: "{{ __flotilla_roles | default(['etcd']) }}"
    by_group: "{{ __flotilla_roles is defined }}"
    only: "{{ [__etcd_joiner] if __etcd_joiner is defined else none }}"
    upgrade: "{{ __etcd_upgrading | default(false) }}"
  register: __flotilla_plan # noqa: var-naming[no-role-prefix] all roles share it
  run_once: true
