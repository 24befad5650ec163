---
# The first host is lost, or its fleet does not answer. If five hosts fail, the problem is not with a host.
- name: delegate | Try the next hosts until one answers
  ansible.builtin.include_tasks: try_host.yml
  loop: "{{ (ansible_play_batch | reject('eq', inventory_hostname))[:4] }}"
  loop_control:
    loop_var: __service_candidate

- name: delegate | Fail if fleet answers on no host
  ansible.builtin.fail:
    msg: "fleet does not answer on any of {{ ansible_play_batch[:5] | join(', ') }}. {{ inventory_hostname }}: {{ __service_stored.msg }}"
  when: __service_stored.units is undefined
  # so that it ends the play for all hosts
  run_once: true
