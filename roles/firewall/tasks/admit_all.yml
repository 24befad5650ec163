---
# Before the host's own rules are written, which mark it as known: a run that was killed in between does this again.
- name: admit_all | Let a new host through the firewall of hosts that are not in the play
  ansible.builtin.include_tasks: admit.yml
  loop: "{{ __flotilla_plan.hosts[inventory_hostname].firewall.admit }}"
  loop_control:
    loop_var: __firewall_admission
    label: "{{ __firewall_admission.host }}"
