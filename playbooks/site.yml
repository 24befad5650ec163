---
# Turns the hosts of an inventory into one cluster: etcd on the hosts of the group "etcd", docker and fleet on those of
# the group "machines". For groups of other names: -e etcd_group=... -e fleet_group=...
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Bring up the cluster
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  # A cluster is made of all its hosts: when one fails, none goes on.
  any_errors_fatal: true
  vars:
    __flotilla_roles: [bootstrap, pki, etcd, docker, fleet, firewall]
    __site: "{{ __flotilla_plan.hosts[inventory_hostname] }}"
  tasks:
    - name: Inspect the hosts
      flotilla.cluster.host_info:
        settings: true
      register: __flotilla_look

    - name: Run the preflight and plan the cluster
      flotilla.cluster.cluster_plan:
        roles: "{{ __flotilla_roles }}"
        by_group: true
      register: __flotilla_plan
      run_once: true

    # Those of install, certificates and members that any host needs.
    - name: Install packages, sign certificates, and add new etcd members
      ansible.builtin.include_tasks: tasks/site_{{ __site_step }}.yml
      loop: "{{ __flotilla_plan.steps or [''] }}" # an empty loop takes ansible-core 2.21 three times as long
      loop_control:
        loop_var: __site_step
      when: __site_step != ''

    - name: Run etcd, docker and fleet
      flotilla.cluster.host_service:
        services: "{{ __site.services }}"
        pki: "{{ __site.certificates }}"
      register: __flotilla_services

    - name: Roll etcd members that need a restart, and wait for fleet
      ansible.builtin.include_tasks: tasks/site_finish.yml
      when: __site.due.finish or __flotilla_services.follow_up
