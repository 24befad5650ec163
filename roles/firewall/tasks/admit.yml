---
# One host at a time: in a loop with delegate_to, ansible-core 2.21 runs the items after a local host on the controller.
- name: admit | Add the new host's address to the other host's firewall
  ansible.builtin.command:
    argv: "{{ __firewall_admission.argv }}"
  delegate_to: "{{ __firewall_admission.host }}"
  register: __firewall_admitted
  changed_when: __firewall_admitted.stdout | default('') != ''
  # One that is down gets the address with its next site.yml.
  ignore_unreachable: true
  any_errors_fatal: false
