---
- name: Deploy
  ansible.builtin.import_tasks: deploy.yml

# If five hosts fail, the problem is not with a host.
- name: Fall back to the next hosts
  ansible.builtin.include_tasks: try_host.yml
  loop: "{{ ansible_play_batch[1:5] }}"
  loop_control:
    loop_var: __service_candidate
  run_once: true
  when: __service_result.unavailable is defined

- name: Fail if fleet answers on no host
  ansible.builtin.fail:
    msg: "fleet does not answer on any of {{ ansible_play_batch[:5] | join(', ') }}: {{ __service_result.msg }}"
  run_once: true
  when: __service_result.unavailable is defined

- name: Show the services' addresses
  ansible.builtin.debug:
    msg: "{{ __service_result.addresses | map(attribute='message') }}"
  run_once: true
  when:
    - __service_result.addresses | length > 0
    - not ansible_check_mode
