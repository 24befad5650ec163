---
# The first host is lost, or has no fleet that answers. Where five do not, the reason is none of theirs.
- name: delegate | Try the next hosts until one answers
  flotilla.cluster.fleet_unit_info:
    fields: [content, desired_state]
  delegate_to: "{{ item }}"
  loop: "{{ (ansible_play_batch | reject('eq', inventory_hostname))[:4] }}"
  loop_control:
    break_when: __service_answers.units is defined
  register: __service_answers
  ignore_unreachable: true
  ignore_errors: true # noqa: ignore-errors the next one is asked then

- name: delegate | Fail if fleet answers on no host
  ansible.builtin.fail:
    msg: "fleet does not answer on any of {{ ansible_play_batch[:5] | join(', ') }}. {{ inventory_hostname }}: {{ __service_stored.msg }}"
  when: __service_answers.results | default([]) | selectattr('units', 'defined') | length == 0
  # so that it ends the play for all hosts
  run_once: true

- name: delegate | Deploy through that host
  ansible.builtin.set_fact:
    __service_delegate: "{{ __service_answers.results[-1].item }}"
    __service_stored: "{{ __service_answers.results[-1] }}"
  # for all of them
  run_once: true
