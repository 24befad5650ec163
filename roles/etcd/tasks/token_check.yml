---
# Entry point for a play that has not changed any host yet: a token that was given and does not do stops it there. The
# controller asks, as hosts may have nothing to ask with. A v3 registry wants a certificate, which only members have, so
# its token is judged later, before a member is started.
- name: token_check | Inspect and plan the hosts
  ansible.builtin.include_tasks: plan.yml
  when: __flotilla_roles is not defined

- name: token_check | Look up the token
  flotilla.cluster.etcd_discovery:
    token: "{{ etcd_discovery_token }}"
    size: "{{ groups[etcd_group] | length }}"
  module_defaults:
    flotilla.cluster.etcd_discovery: "{{ __etcd_plan.discovery }}"
  register: __etcd_token_read
  failed_when: false
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
  run_once: true
  when: __etcd_plan.token_judged

- name: token_check | Reject an unusable token
  flotilla.cluster.decision:
    about: etcd_token
    given:
      token: "{{ __etcd_token_read }}"
      members: "{{ __etcd_plan.members }}"
  when: __etcd_plan.token_judged
  run_once: true
