---
# A failure is for the caller to judge; the module never shows the token.
- name: token_read | Look up the token
  flotilla.cluster.etcd_discovery:
    token: "{{ lookup('ansible.builtin.file', etcd_discovery_token_file) | trim }}"
    size: "{{ groups[etcd_group] | length }}"
  module_defaults:
    flotilla.cluster.etcd_discovery: "{{ __etcd_plan.discovery }}"
  register: __etcd_token_read
  failed_when: false
  delegate_to: "{{ __etcd_plan.discovery_from }}"
  run_once: true
