---
# Last, as a certificate has no versions: it is served at once, and the one before is gone.
- name: finish | Replace certificates, and remove those of removed hosts
  flotilla.cluster.fleet_file:
    files: "{{ __service_plan.last_files }}"
    remove: "{{ __service_plan.certificates.old }}"
  run_once: true
  delegate_to: "{{ __service_delegate | default(omit) }}"
  when: (__service_plan.last_files + __service_plan.certificates.old) | length > 0

- name: finish | Remove the labels of previously built images
  flotilla.cluster.fleet_machine:
    machine: "{{ item.key }}"
    metadata: "{{ item.value }}"
    wait: false
  loop: "{{ __service_plan.outdated | dict2items }}"
  run_once: true
  delegate_to: "{{ __service_delegate | default(omit) }}"
  # of a machine that has gone meanwhile, the next deployment takes them away
  failed_when: false

# A container reads its environment files when it starts. What has changed since would take effect with the next restart,
# whenever that is.
- name: finish | Find replicas with outdated environment files
  ansible.builtin.command:
    argv: [sh, -c, "{{ lookup('ansible.builtin.file', 'outdated.sh') }}", sh, "{{ __service_plan.group }}"]
  register: __service_outdated
  changed_when: false
  check_mode: false
  ignore_unreachable: true
  when: __service_plan.environment_files

- name: finish | Restart outdated replicas, one at a time
  ansible.builtin.command:
    argv: "{{ ['fleetctl', 'restart'] + __service_outdated_units }}"
  run_once: true
  delegate_to: "{{ __service_delegate | default(omit) }}"
  changed_when: true
  when: __service_outdated_units | length > 0
  vars:
    # as the hosts have named them
    __service_outdated_units: >-
      {{ ansible_play_hosts | map('extract', hostvars) | map(attribute='__service_outdated.stdout_lines', default=[]) | flatten
      | unique | sort }}
