---
- name: passwords | Remove the passwords of machines that left
  ansible.builtin.file:
    path: "{{ __fleet_plan.passwords }}/fleet-machine-{{ item }}"
    state: absent
  loop: "{{ __fleet_users_left.removed | default(__fleet_member.etcd_auth.removed) | default([]) }}"
  vars:
    ansible_connection: flotilla.cluster.controller
    __fleet_member: "{{ hostvars[__fleet_users.asker].__flotilla_services.services['etcd.service'] | default({}) }}"
  run_once: true
  delegate_to: localhost
