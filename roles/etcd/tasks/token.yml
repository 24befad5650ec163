---
# Shared with role cloud_config: a new token for the members of the group, kept on the controller.
# One host runs these tasks for all. run_once makes a failure end the play for the others too, which would otherwise go on
# with an old token or with none.
- name: token | Fetch a token
  flotilla.cluster.etcd_discovery:
    size: "{{ groups[etcd_group | default('etcd')] | length }}"
  module_defaults:
    flotilla.cluster.etcd_discovery: "{{ __etcd_plan.discovery }}"
  register: __etcd_token_fetched
  delegate_to: "{{ __etcd_plan.discovery_from }}"
  no_log: true
  failed_when: false # reported by the next task, as no_log hides the reason
  run_once: true

- name: token | Fail without a token
  ansible.builtin.fail:
    msg: "No discovery token could be fetched: {{ __etcd_token_fetched.msg | default('the module gave no reason') }}"
  when:
    - __etcd_token_fetched.token_url is not defined
    - __etcd_token_fetched.token is not defined
  run_once: true

- name: token | Store the fetched token
  ansible.builtin.include_tasks: token_keep.yml
  vars:
    __etcd_token_new: "{{ __etcd_token_fetched.token_url | default(__etcd_token_fetched.token) }}"
