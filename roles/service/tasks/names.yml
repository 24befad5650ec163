---
- name: names | Test that containers can reach their machine
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', lookup('ansible.builtin.file', 'names.sh'), 'sh', __service_image] + __service_plan.names }}"
  register: __service_way
  changed_when: false
  failed_when: false
  check_mode: false
  ignore_unreachable: true
  vars:
    __service_image: "{{ docker_probe_image | default('flotilla/busybox:1') }}"

- name: names | Fail if a firewall blocks containers
  ansible.builtin.fail:
    msg: >-
      No service was changed. A firewall on {{ inventory_hostname }} drops traffic from containers to their host, which they need
      to reach other services by name: allow traffic to 198.18.0.0/15, TCP port {{ __service_plan.names[1] }}.
  any_errors_fatal: true
  when: __service_way.stdout | default('') != ''
