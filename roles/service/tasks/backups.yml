---
# Each host checks the replicas that it runs, and the deploying host all others, too.
- name: backups | Open the repositories with the new settings
  ansible.builtin.command:
    argv: [fleetctl, volumes, check, "{{ 'all' if inventory_hostname == __service_delegate | default(ansible_play_hosts[0]) else 'here' }}"]
    stdin: "{{ __service_plan.backup_check }}"
  register: __service_backups
  changed_when: false
  # the next task reports the failure, for all hosts and without the passwords
  failed_when: false
  # the deploying host checks the replicas of a host that is down
  ignore_unreachable: true
  no_log: true

- name: backups | Refuse settings with which backups would fail
  ansible.builtin.fail:
    msg: "No service was changed. {{ __service_refusals | join(' ') }}"
  run_once: true
  when: __service_refusals | length > 0
  vars:
    __service_refusals: >-
      {{ ansible_play_hosts | map('extract', hostvars, '__service_backups') | selectattr('rc', 'defined') | selectattr('rc')
      | map(attribute='stderr') | unique }}
