---
# One host at a time: in a loop with delegate_to, ansible-core 2.21 runs the items after a local host on the controller.
- name: admit | Let a new host through the firewall of a member that leaves
  ansible.builtin.command:
    argv: "{{ __etcd_admission.argv }}"
  delegate_to: "{{ __etcd_admission.host }}"
  register: __etcd_admitted
  changed_when: __etcd_admitted.rc | default(1) == 0
  # A member without rules lets it in as it is. If a member blocks it, the wait for the new member fails.
  failed_when: false
  ignore_unreachable: true
  ignore_errors: true # noqa: ignore-errors with run_once Ansible would end the play for an unreachable host all the same
  run_once: true
