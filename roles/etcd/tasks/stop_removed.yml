---
# One host at a time: in a loop with delegate_to, ansible-core 2.21 runs the items after a local host on the controller.
- name: stop_removed | Check whether the removed host is reachable
  ansible.builtin.ping:
  delegate_to: "{{ __etcd_removed }}"
  register: __etcd_reached
  run_once: true
  # a host that is gone has nothing to stop; the next task warns of it
  ignore_unreachable: true
  ignore_errors: true # noqa: ignore-errors with run_once Ansible would end the play for an unreachable host all the same

- name: stop_removed | Warn that the removed host keeps its data and keys
  ansible.builtin.debug:
    msg: >-
      WARNING: {{ __etcd_removed }} cannot be reached, so it keeps its copy of etcd's data and its keys. Run this again if it comes
      back, or run revoke.yml if somebody else may have it.
  when: __etcd_reached is unreachable
  run_once: true

# Its etcd has ended by itself. This keeps it from starting again, and its data from being taken for a member's.
- name: stop_removed | Stop etcd on the removed host
  delegate_to: "{{ __etcd_removed }}"
  run_once: true
  when:
    - __etcd_reached is reachable
    - not ansible_check_mode
  block:
    - name: stop_removed | Stop etcd, and remove the signing keys
      flotilla.cluster.host_service:
        services: "{{ __etcd_scaled.services }}"

    - name: stop_removed | Move the removed member's data aside
      ansible.builtin.command:
        argv: [mv, --no-target-directory, "{{ etcd_data_dir }}/member", "{{ etcd_data_dir }}/member.removed-{{ now(true, __etcd_time_format) }}"]
        removes: "{{ etcd_data_dir }}/member"
