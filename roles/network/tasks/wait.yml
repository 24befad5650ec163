---
- name: wait | Wait until the machine reaches all others through its tunnels
  ansible.builtin.command:
    argv:
      - "{{ __flotilla_look.host.folders.library }}/node"
      - await-network
      - "{{ __flotilla_look.settings.network_ready_timeout }}"
  changed_when: false
