---
# Reboots machines, one at a time and only while the cluster is healthy: each is drained first and hands over etcd leadership,
# and the next machine has its turn when this one is back. A lock in etcd keeps other runs out.
#   ansible-playbook -i INVENTORY flotilla.cluster.reboot                    those that need it (/run/reboot-required)
#   ... -e reboot_always=true                                                all of them
#   ... -e reboot_upgrade=true                                               after an upgrade of all packages, with apt
# Units that stick to a machine are down during its reboot; the play fails if a unit is not up again afterwards.
# A drain that is not over within drain_timeout is undone, and the play fails without that reboot. It first waits for jobs that run.
# Others: reboot_timeout (600 s for a machine to come back), drain_timeout (300 s), --limit for some of the machines.
# The next run on the same controller finishes an interrupted one. Another controller waits until the lock expires, or continues
# at once with reboot_owner: the name of the run that holds the lock, as shown in the error.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"
      etcd_group: "{{ etcd_group | default('etcd') }}"

- name: Reboot machines
  hosts: "{{ fleet_group | default('machines') }}:{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  serial: 1
  any_errors_fatal: true
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __flotilla_plan.hosts[inventory_hostname].etcd_access.patient | default({}) }}"
  tasks:
    - name: Find the etcd members
      ansible.builtin.import_role:
        name: flotilla.cluster.etcd
        tasks_from: read_inventory
        rolespec_validate: false

    - name: Check whether the machine needs a reboot
      flotilla.cluster.host_info:
        ports: false
        look_at:
          reboot_required: /run/reboot-required
      register: __reboot_host

    - name: Check the reboot lock, and whether an earlier run left the machine drained
      flotilla.cluster.etcd_kv_info:
        prefixes: [/flotilla/reboot/]
      register: __reboot_notes

    - name: Decide whether the machine reboots
      flotilla.cluster.decision:
        about: reboot
        given:
          variables:
            reboot_always: "{{ reboot_always | default(false) }}"
            reboot_upgrade: "{{ reboot_upgrade | default(false) }}"
            reboot_timeout: "{{ reboot_timeout | default(600) }}"
            drain_timeout: "{{ drain_timeout | default(300) }}"
          seen: "{{ __reboot_host.host }}"
          notes: "{{ __reboot_notes.kvs }}"
          owner: "{{ reboot_owner | default(lookup('flotilla.cluster.this_run'), true) }}"
          ended: "{{ query('flotilla.cluster.this_run', *__reboot_notes.data.values()) }}"
      register: __reboot

    # In check mode, in which upgrades are looked for, the module for apt leaves the lists alone.
    - name: Update package lists
      ansible.builtin.include_role:
        name: flotilla.cluster.bootstrap
        tasks_from: update
        rolespec_validate: false
      when: __reboot.upgrade

    - name: Check for upgrades
      ansible.builtin.apt:
        upgrade: dist
        lock_timeout: 300
      check_mode: true
      register: __reboot_upgrades
      when: __reboot.upgrade

    - name: Reboot the machine
      ansible.builtin.include_tasks: tasks/reboot_machine.yml
      when: __reboot.due or __reboot_upgrades is changed
