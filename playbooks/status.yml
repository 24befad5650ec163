---
# One report of the cluster: members of etcd, machines, network, units, docker and certificates. Changes nothing on the hosts.
# It lists what 'flotilla status' does, and does not fail for advice, such as a warning or a replica that is starting.
#   ansible-playbook -i INVENTORY flotilla.cluster.status
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Report on the cluster
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  vars:
    __status_host: "{{ __flotilla_plan.hosts[inventory_hostname] }}"
    __status_fleet: "{{ groups[fleet_group | default('machines')] | default([]) }}"
    # one that has fleet and can be reached; not each member of etcd has
    __status_machine: "{{ ansible_play_hosts | intersect(__status_fleet) | first | default(inventory_hostname) }}"
  tasks:
    - name: Inspect the hosts
      ansible.builtin.import_tasks: tasks/look.yml

    - name: Query docker
      ansible.builtin.command:
        argv: [timeout, --verbose, "20", docker, info, --format, "{{ '{{json .}}' }}"]
      register: __status_docker
      changed_when: false
      # what is wrong is part of the report
      failed_when: false
      check_mode: false
      when: inventory_hostname in __status_fleet

    # Machines tell this themselves.
    - name: Inspect etcd members that are not fleet machines
      flotilla.cluster.etcd_cluster_info:
        cluster: false
        data_dir: "{{ __flotilla_look.settings.etcd_data_dir }}"
        certificates: "{{ __status_host.etcd.certificates }}"
        limits: {}
      register: __status_member
      failed_when: false # what is wrong is part of the report
      when: inventory_hostname not in __status_fleet

    - name: Check docker's firewall rules
      ansible.builtin.command:
        argv: "{{ __status_host.docker.rules_check.argv }}"
      register: __status_rules
      changed_when: false
      failed_when: false # what is wrong is part of the report
      check_mode: false
      when:
        - inventory_hostname in __status_fleet
        - __status_host.docker.rules_check is not none

    - name: Check that the cluster's firewall is loaded
      ansible.builtin.command:
        argv: [sh, -c, 'PATH=$PATH:/usr/sbin; nft list table inet flotilla']
      register: __status_firewall
      changed_when: false
      failed_when: false # what is wrong is part of the report
      check_mode: false
      when: __flotilla_look.host.paths.firewall_rules.kind != 'absent'

    - name: Query systemd for restart counts
      ansible.builtin.command:
        argv:
          - sh
          - -c
          - cat /proc/uptime; systemctl show --property=Id,ActiveState,NRestarts,ExecMainStartTimestampMonotonic '*.service'
      register: __status_restarts
      changed_when: false
      failed_when: false # the rest of the report is still of use
      check_mode: false

    - name: Query etcd
      flotilla.cluster.etcd_cluster_info:
        members: "{{ __status_host.etcd_access.names }}"
        details: true
        timeout: 10
      module_defaults:
        group/flotilla.cluster.etcd: "{{ __status_host.etcd_access.patient }}"
      register: __status_etcd
      run_once: true
      ignore_errors: true # noqa: ignore-errors what is wrong is part of the report

    - name: Query etcd for unfinished reboots
      flotilla.cluster.etcd_kv_info:
        prefixes: [/flotilla/reboot/]
      module_defaults:
        group/flotilla.cluster.etcd: "{{ __status_host.etcd_access.patient }}"
      register: __status_reboots
      run_once: true
      when: __status_etcd.members | default([]) | length > 0
      ignore_errors: true # noqa: ignore-errors what is wrong is part of the report

    - name: Ask fleet for its machines
      flotilla.cluster.fleet_machine_info:
      register: __status_machines
      delegate_to: "{{ __status_machine }}"
      run_once: true
      ignore_errors: true # noqa: ignore-errors what is wrong is part of the report

    - name: Query fleet's units
      flotilla.cluster.fleet_unit_info:
      register: __status_units
      delegate_to: "{{ __status_machine }}"
      run_once: true
      ignore_errors: true # noqa: ignore-errors what is wrong is part of the report

    - name: Ask fleetd what needs attention
      ansible.builtin.command:
        argv: ["{{ hostvars[__status_machine].__flotilla_look.host.folders.commands }}/flotilla", status, --format=json]
      register: __status_findings
      delegate_to: "{{ __status_machine }}"
      run_once: true
      changed_when: false
      failed_when: false # what is wrong is part of the report
      check_mode: false

    - name: Check whether units need rebalancing
      ansible.builtin.command:
        argv: ["{{ hostvars[__status_machine].__flotilla_look.host.folders.commands }}/fleetctl", rebalance, --format=json]
      register: __status_moves
      delegate_to: "{{ __status_machine }}"
      run_once: true
      changed_when: false
      # a fleet that does not answer is in the report already
      failed_when: false
      check_mode: false

    - name: Query the network
      ansible.builtin.command:
        argv: ["{{ hostvars[__status_machine].__flotilla_look.host.folders.commands }}/flotilla", network, --format=json]
      register: __status_network
      delegate_to: "{{ __status_machine }}"
      run_once: true
      changed_when: false
      failed_when: false # what is wrong is part of the report
      check_mode: false
      when: hostvars[__status_machine].__flotilla_look.host.paths.network_role.kind != 'absent'

    - name: Build the report
      flotilla.cluster.decision:
        about: status
        gather: [__flotilla_look, __status_docker, __status_member, __status_rules, __status_firewall, __status_restarts]
        given:
          etcd: "{{ __status_etcd }}"
          machines: "{{ __status_machines }}"
          units: "{{ __status_units }}"
          status: "{{ __status_findings }}"
          moves: "{{ __status_moves }}"
          reboots: "{{ __status_reboots }}"
          network: "{{ __status_network }}"
          advice: "{{ __flotilla_plan.advice }}"
          here: "{{ '.' | realpath }}"
        refuse: false
      register: __status
      run_once: true

    - name: Report
      ansible.builtin.debug:
        msg: "{{ __status_text if __status_format == 'yaml' else __status_text.splitlines() }}"
      run_once: true
      vars:
        __status_text: "{{ lookup('ansible.builtin.template', 'status.txt.j2') }}"
        # JSON, which is Ansible's default, shows a text on one line.
        __status_format: "{{ lookup('ansible.builtin.config', 'result_format', plugin_type='callback', plugin_name='default') }}"

    - name: Fail if something is wrong
      ansible.builtin.fail:
        msg: "{{ __status.problems | join('; ') }}"
      when: __status.problems | length > 0
      run_once: true
