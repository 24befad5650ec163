---
# run_once makes a failure end the play for all hosts, although only one includes these tasks.
- name: token_keep | Create the folder, and make git ignore the token
  flotilla.cluster.decision:
    about: untracked
    given:
      token_file: "{{ etcd_discovery_token_file }}"
  run_once: true

- name: token_keep | Store the token
  ansible.builtin.copy:
    content: "{{ __etcd_token_new }}\n"
    dest: "{{ etcd_discovery_token_file }}"
    mode: "0600"
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
  no_log: true
  run_once: true
