---
# The cluster is up. The token is of no more use but to somebody who should not have it.
- name: discovered | Inspect the cluster
  flotilla.cluster.etcd_cluster_info:
    members: "{{ __etcd_access.names }}"
    wait: true
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  register: __etcd_formed
  run_once: true

- name: discovered | List who registered with the token
  ansible.builtin.include_tasks: token_read.yml

- name: discovered | Compare the registrations with the members
  flotilla.cluster.decision:
    about: etcd_token
    given:
      token: "{{ __etcd_token_read }}"
      members: "{{ __etcd_plan.members }}"
      running: "{{ __etcd_formed.members }}"
  when: __etcd_token_read.status is defined
  run_once: true

- name: discovered | Delete the token
  flotilla.cluster.etcd_discovery:
    token: "{{ lookup('ansible.builtin.file', etcd_discovery_token_file) | trim }}"
    state: absent
  module_defaults:
    flotilla.cluster.etcd_discovery: "{{ __etcd_plan.discovery }}"
  register: __etcd_token_deleted
  # the cluster needs the service no more, and the service may be gone
  failed_when: false
  delegate_to: "{{ __etcd_plan.discovery_from }}"
  run_once: true

- name: discovered | Remove the stored token
  ansible.builtin.file:
    path: "{{ etcd_discovery_token_file }}"
    state: absent
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
  run_once: true
  when: __etcd_token_deleted.status is defined

- name: discovered | Warn that the token still exists
  ansible.builtin.debug:
    msg: >-
      The cluster is up, but its discovery token could not be deleted, and is kept in {{ etcd_discovery_token_file }} so
      that a later run can try again: {{ __etcd_token_deleted.msg | default('the service gave no reason') }}
  run_once: true
  when: __etcd_token_deleted.status is not defined
