---
# A token is for one cluster of one size, and may be gone once that is up, when nobody needs it any more.
# One member asks for all.
- name: token | Read the stored token
  flotilla.cluster.etcd_discovery:
    token: "{{ lookup('ansible.builtin.file', __cloud_config_plan.token_file) | trim }}"
    size: "{{ __flotilla_plan.hosts[inventory_hostname].etcd.members | length }}"
  module_defaults:
    flotilla.cluster.etcd_discovery: "{{ __flotilla_plan.hosts[inventory_hostname].etcd.discovery }}"
  register: __cloud_config_token
  failed_when: false
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller

- name: token | Validate the stored token
  flotilla.cluster.decision:
    about: etcd_token
    given:
      token: "{{ __cloud_config_token }}"
      members: "{{ __flotilla_plan.hosts[inventory_hostname].etcd.members }}"
      booting: true
    refuse: false
  register: __cloud_config_judged

- name: token | Reject an unusable token
  when: __cloud_config_judged.problems | length > 0
  block:
    - name: token | Check whether the cluster is already up
      flotilla.cluster.etcd_cluster_info:
        request_timeout: 3
        timeout: 5
      module_defaults:
        group/flotilla.cluster.etcd: "{{ __cloud_config_plan.member.login }}"
      register: __cloud_config_cluster
      failed_when: false
      delegate_to: localhost
      vars:
        ansible_connection: flotilla.cluster.controller

    - name: token | Reject the token if members have not joined yet
      flotilla.cluster.decision:
        about: etcd_token
        given:
          token: "{{ __cloud_config_token }}"
          members: "{{ __flotilla_plan.hosts[inventory_hostname].etcd.members }}"
          booting: true
          joined: "{{ __cloud_config_cluster.members | default([]) }}"
          kept_in: "{{ __cloud_config_plan.token_file }}"
      # so that it ends the play for all hosts
      run_once: true
