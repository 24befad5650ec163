---
- name: machines | Check volumes, ports, containers and host names
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', lookup('ansible.builtin.file', 'machine.sh'), 'sh'] + __service_sites }}"
  register: __service_machine
  changed_when: false
  check_mode: false
  # the plan refuses a service whose data may be on a host that did not answer
  ignore_unreachable: true
