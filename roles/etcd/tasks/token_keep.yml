---
- name: token_keep | Create the folder
  ansible.builtin.file:
    path: "{{ etcd_discovery_token_file | dirname }}"
    state: directory
    mode: "0700"
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller

- name: token_keep | Store the token
  ansible.builtin.copy:
    content: "{{ __etcd_token_new }}\n"
    dest: "{{ etcd_discovery_token_file }}"
    mode: "0600"
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
  no_log: true
