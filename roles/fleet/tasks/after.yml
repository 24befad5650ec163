---
# Entry point for a play that runs several services in one go: everything that comes after the unit. It was not waited
# for when Ansible has too few forks for all members of etcd, because then its etcd may have come up on other hosts later.
- name: after | Restrict each fleet component to its own keys
  when: __flotilla_plan.users_later
  block:
    - name: after | Create fleet's users and roles
      flotilla.cluster.etcd_auth:
        roles: "{{ __fleet_users.option.roles | default([]) }}"
        users: "{{ __fleet_users.option.users | default([]) }}"
        enabled: "{{ __fleet_users.wanted }}"
      module_defaults:
        group/flotilla.cluster.etcd: "{{ __fleet_users.login }}"
      run_once: true
      delegate_to: "{{ __fleet_users.asker }}"
      when: not ansible_check_mode

    - name: after | Remove the users of machines that left
      flotilla.cluster.fleet_etcd_users:
        machines: "{{ __fleet_users.option.machines }}"
        prefix: "{{ fleet_etcd_key_prefix }}"
      module_defaults:
        group/flotilla.cluster.etcd: "{{ __fleet_users.login }}"
      run_once: true
      delegate_to: "{{ __fleet_users.asker }}"
      register: __fleet_users_left
      when:
        - __fleet_users.option.machines is defined
        # where root's password is known there have been users before
        - not ansible_check_mode or __fleet_users.known

- name: after | Remove the passwords of machines that left
  ansible.builtin.file:
    path: "{{ __fleet_plan.passwords }}/fleet-machine-{{ item }}"
    state: absent
  loop: "{{ __fleet_users_left.removed | default(__fleet_member.etcd_auth.removed) | default([]) }}"
  vars:
    ansible_connection: flotilla.cluster.controller
    __fleet_member: "{{ hostvars[__fleet_users.asker].__flotilla_services.services['etcd.service'] | default({}) }}"
  run_once: true
  delegate_to: localhost

- name: after | Wait for fleet
  flotilla.cluster.host_service:
    services: ["{{ __fleet_plan.service | combine({'wait': true}) }}"]
  when:
    - not __flotilla_services.services['fleet.service'].ready
    - not ansible_check_mode

- name: after | Install CoreOS compatibility
  ansible.builtin.include_tasks: "{{ 'coreos' if __fleet_plan.coreos_wanted else 'coreos_absent' }}.yml"
  when: __fleet_plan.coreos_due
