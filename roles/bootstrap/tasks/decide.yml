---
- name: decide | Plan each host
  flotilla.cluster.cluster_plan:
    roles: "{{ __flotilla_roles | default([__flotilla_look.role or 'bootstrap']) }}"
    by_group: "{{ __flotilla_roles is defined }}"
  register: __flotilla_plan # noqa: var-naming[no-role-prefix] all roles share it
  run_once: true
