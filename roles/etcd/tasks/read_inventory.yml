---
# Entry point for plays that ask members and leave hosts as they are: goes by the inventory alone, so that a host that is
# down does not matter.
- name: read_inventory | Read the inventory
  flotilla.cluster.host_info:
    settings: true
    assumed: "{{ (__flotilla_look | default({})).host | default({}) }}"
  register: __flotilla_look # noqa: var-naming[no-role-prefix] all roles share it

- name: read_inventory | Find the members
  flotilla.cluster.cluster_plan:
    roles: [etcd]
    refuse: false
  register: __flotilla_plan # noqa: var-naming[no-role-prefix] all roles share it
  run_once: true
