---
# Ignored, "-e service_group=staging" would deploy over the application that has the default name.
- name: renamed | Refuse the former name of service_application
  ansible.builtin.fail:
    msg: "service_group is '{{ service_group }}', but is no longer read: rename it to service_application"
  run_once: true
  when: service_group is defined
