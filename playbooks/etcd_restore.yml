---
# Restores the whole cluster from a snapshot: -e etcd_restore_snapshot=FILE -e etcd_confirm=<etcd_token>.
# The old data stays on the hosts, next to the new data. If units would stop or go back, it names them and changes nothing:
# -e fleet_accept_registry=true goes on.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
    __optional_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Compare the snapshot with what the machines run
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Compare, unless the operator has decided
      when: fleet_accept_registry is not defined
      block:
        - name: Read the machines' records of their units
          ansible.builtin.command:
            argv:
              - sh
              - -c
              - test ! -d "$0" || find "$0" -maxdepth 1 -name 'unit-*.json' -exec grep -h '' {} +
              - "{{ fleet_extra_settings.state_directory | default('/run/fleet/agent') }}"
          register: __held_units
          changed_when: false
          check_mode: false
          # a machine that does not answer is not told to follow the restored etcd either
          ignore_unreachable: true
          any_errors_fatal: false

        - name: Require that no unit stops or goes back
          flotilla.cluster.decision:
            about: etcd_setback
            gather: [__held_units]
            given:
              here: "{{ '.' | realpath }}"
          run_once: true

- name: Restore etcd
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Restore all members
      ansible.builtin.include_role:
        name: flotilla.cluster.etcd
        tasks_from: restore
        rolespec_validate: false

- name: Point fleet at the restored cluster
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Accept fleet's registry, or explain how
      ansible.builtin.import_tasks: tasks/accept_registry.yml
