---
- name: unsaved_volumes | Locate fleet's programs
  flotilla.cluster.host_info:
    ports: false
  register: __unsaved_host

- name: unsaved_volumes | Find volumes without a backup
  ansible.builtin.command:
    argv: ["{{ __unsaved_host.host.folders.library }}/node", unsaved-volumes]
  register: __unsaved
  changed_when: false
  # the last task warns of a failure; no volume is removed either way
  failed_when: false
  check_mode: false

- name: unsaved_volumes | List the volumes
  ansible.builtin.debug:
    msg: >-
      {{ inventory_hostname }} has these volumes without a backup:
      {{ __unsaved.stdout_lines | join(', ') }}
  when: __unsaved.stdout_lines | default([]) | length > 0

# 2: the program is not there, as after a reset
- name: unsaved_volumes | Warn that the volumes could not be checked
  ansible.builtin.debug:
    msg: "WARNING: {{ inventory_hostname }} may have volumes without a backup: {{ __unsaved.stderr }}"
  when: __unsaved.rc | default(0) not in [0, 2]
