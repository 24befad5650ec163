---
# Restricts each fleet component to its own keys, where no member of etcd has done so when it started.
- name: users | Create fleet's users and roles
  flotilla.cluster.etcd_auth:
    roles: "{{ __fleet_users.option.roles | default([]) }}"
    users: "{{ __fleet_users.option.users | default([]) }}"
    enabled: "{{ __fleet_users.wanted }}"
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __fleet_users.login }}"
  run_once: true
  delegate_to: "{{ __fleet_users.asker }}"
  when: not ansible_check_mode

- name: users | Remove the users of machines that left
  flotilla.cluster.fleet_etcd_users:
    machines: "{{ __fleet_users.option.machines }}"
    prefix: "{{ fleet_etcd_key_prefix }}"
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __fleet_users.login }}"
  run_once: true
  delegate_to: "{{ __fleet_users.asker }}"
  when:
    - __fleet_users.option.machines is defined
    # where root's password is known there have been users before
    - not ansible_check_mode or __fleet_users.known
