---
# For roles that run after others: variables may have changed since, and the host is looked at only the first time.
- name: ask | Inspect the host and read its variables
  flotilla.cluster.host_info:
    settings: true
    role: "{{ bootstrap_asking_role }}"
    assumed: "{{ (__flotilla_look | default({})).host | default(omit) }}"
  register: __flotilla_look # noqa: var-naming[no-role-prefix] all roles share it
