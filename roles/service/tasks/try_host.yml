---
# One host at a time: in a loop with delegate_to, ansible-core 2.21 runs the items after a local host on the controller.
- name: try_host | Ask the next host, unless an earlier one has answered
  when: __service_stored.units is not defined
  block:
    - name: try_host | Read the deployed units
      flotilla.cluster.fleet_unit_info:
        fields: [content, desired_state, reason]
      delegate_to: "{{ __service_candidate }}"
      register: __service_answer
      ignore_unreachable: true
      ignore_errors: true # noqa: ignore-errors the next one is asked then

    - name: try_host | Deploy through that host
      ansible.builtin.set_fact:
        __service_delegate: "{{ __service_candidate }}"
        __service_stored: "{{ __service_answer }}"
      when: __service_answer.units is defined
      # for all hosts
      run_once: true
