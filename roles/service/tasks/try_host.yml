---
# One host at a time: in a loop with delegate_to, ansible-core 2.21 runs the items after a local host on the controller.
- name: try_host | Choose the next host, unless an earlier one has answered
  ansible.builtin.set_fact:
    __service_delegate: "{{ __service_candidate }}"
  run_once: true
  when: __service_result.unavailable is defined

- name: try_host | Deploy through that host
  ansible.builtin.include_tasks: deploy.yml
  run_once: true
  when: __service_result.unavailable is defined
