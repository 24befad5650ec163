---
# Before its own rules are written, which mark it as known: a run that was killed in between does this again.
- name: load | Let a new host through the firewall of hosts that are not in the play
  ansible.builtin.command:
    argv: "{{ item.argv }}"
  delegate_to: "{{ item.host }}"
  loop: "{{ __flotilla_plan.hosts[inventory_hostname].firewall.admit }}"
  loop_control:
    label: "{{ item.host }}"
  register: __firewall_admitted
  changed_when: __firewall_admitted.stdout | default('') != ''
  # One that is down gets the address with its next site.yml.
  ignore_unreachable: true

- name: load | Load the rules now and at each boot, or remove them
  flotilla.cluster.host_service:
    services: ["{{ __flotilla_plan.hosts[inventory_hostname].firewall.service }}"]
