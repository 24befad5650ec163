---
# Shared with role cloud_config: a new token for the members of the group, kept on the controller.
- name: token | Fetch a token
  flotilla.cluster.etcd_discovery:
    size: "{{ groups[etcd_group | default('etcd')] | length }}"
  module_defaults:
    flotilla.cluster.etcd_discovery: "{{ __etcd_plan.discovery }}"
  register: __etcd_token_fetched
  delegate_to: "{{ __etcd_plan.discovery_from }}"
  no_log: true

- name: token | Store the fetched token
  ansible.builtin.include_tasks: token_keep.yml
  vars:
    __etcd_token_new: "{{ __etcd_token_fetched.token_url | default(__etcd_token_fetched.token) | default('token') }}"
