---
# Later roles take what they need from __flotilla_look instead of asking again.
- name: look | Gather the host's facts
  flotilla.cluster.host_info:
    settings: true
  register: __flotilla_look # noqa: var-naming[no-role-prefix] all roles share it
