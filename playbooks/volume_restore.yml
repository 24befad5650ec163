---
# Restores a replica's volumes to a point in time: stops it, restores the newest backup up to that time, and starts it.
#   ansible-playbook -i INVENTORY flotilla.cluster.volume_restore -e volume_unit=db@1.service -e volume_time=2026-12-20T10:00
# The time is the machine's local time, unless it has a zone, as in 2026-12-20T10:00+01:00. With --check it only reports what it
# would replace. That is saved first, as one more backup: `fleetctl volumes list db@1.service` on its machine shows them all.
# What was restored already is left alone, unless volume_again=true. A global service has volumes on each machine: use --limit.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Restore volumes
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars:
    __volume_fleetctl: "{{ __volume_host.host.folders.commands }}/fleetctl"
    __volume_node: "{{ __volume_host.host.folders.library }}/node"
  tasks:
    - name: Locate fleet's programs
      flotilla.cluster.host_info:
        ports: false
      register: __volume_host
      # another machine than the replica's may be lost, and that be the reason for all of this
      ignore_unreachable: true
      any_errors_fatal: false

    - name: Query the replica's machine for its backup
      ansible.builtin.command:
        argv:
          - sh
          - -c
          - test ! -e "/run/fleet/units/$1" || "$0" volumes find "$@"
          - "{{ __volume_node }}"
          - "{{ volume_unit }}"
          - "{{ volume_time }}"
      register: __volume_found
      changed_when: false
      check_mode: false
      when: __volume_host is reachable
      # without an answer from the replica's machine, the decision below fails
      ignore_unreachable: true
      any_errors_fatal: false

    - name: Restore all or none
      ansible.builtin.meta: end_play
      when: ansible_play_hosts | length < ansible_play_hosts_all | length

    - name: Find the machine to restore on
      flotilla.cluster.decision:
        about: volume_restore
        gather: [__volume_found]
        given:
          unit: "{{ volume_unit }}"
          again: "{{ volume_again | default(false) | bool }}"
      register: __volume
      run_once: true

    - name: Show what will be replaced
      ansible.builtin.debug:
        msg: "{{ __volume.told[inventory_hostname] }}"
      when: inventory_hostname in __volume.told

    - name: Restore the replica's volumes
      when: inventory_hostname in __volume.backups
      block:
        # from here on the unit does not start without it, also when this play is interrupted
        - name: Choose the backup
          ansible.builtin.command:
            argv: ["{{ __volume_node }}", volumes, choose, "{{ volume_unit }}", "{{ __volume.backups[inventory_hostname] }}"]
          changed_when: true

        - name: Restart the replica to restore its volumes
          ansible.builtin.command:
            argv: ["{{ __volume_fleetctl }}", restart, "{{ volume_unit }}"]
          changed_when: true

        # else one that was made later would be the newest, and come back with another machine
        - name: Save the restored data as the newest backup
          ansible.builtin.command:
            argv: [systemctl, restart, "{{ __volume.saver }}"]
          changed_when: true
