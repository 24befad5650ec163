---
- name: drain_machine | Move the machine's units to other machines
  flotilla.cluster.fleet_machine:
    drained: true
    timeout: "{{ drain_timeout | default(300) }}"
  register: __drain_result
  # one after the other, so that units move once
  throttle: 1

- name: drain_machine | List units that could not be moved
  ansible.builtin.debug:
    msg: "{{ item.key }} runs nowhere now: {{ item.value }}"
  loop: "{{ (__drain_result.homeless | default({})) | dict2items }}"
  loop_control:
    label: "{{ item.key }}"
