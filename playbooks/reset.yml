---
# Removes what the collection has put on the hosts: units of fleet, services, data, keys and certificates. This is permanent, so
# confirm it: -e reset_confirm=<pki_cluster>.
#
# The previous state is restored: replaced files come back, and a docker that was already running keeps running, with its
# containers. It picks up its old settings when it next restarts.
#
# What stays: the bundle, packages (services that came with the cluster are stopped and disabled, except containerd), images and volumes of
# docker, the user core, host names, snapshots in etcd_backup_directory, netboot_directory, and on the controller the CAs and
# passwords beside the inventory. Discovery and netboot are removed from hosts of the cluster; other hosts are not touched.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Reset
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  vars:
    __reset: "{{ __flotilla_plan.hosts[inventory_hostname] }}"
    __reset_asked: "{{ __flotilla_look.settings }}"
  tasks:
    - name: Inspect the hosts
      ansible.builtin.import_tasks: tasks/look.yml

    - name: List volumes that have no backup
      ansible.builtin.import_tasks: tasks/unsaved_volumes.yml

    - name: Require confirmation
      ansible.builtin.fail:
        msg: >-
          this removes all of the cluster {{ __reset_asked.pki_cluster }} from {{ ansible_play_hosts_all | join(', ') }}, with all data of its
          etcd: set reset_confirm to {{ __reset_asked.pki_cluster }} if that is what you want
      when: reset_confirm | default('') != __reset_asked.pki_cluster
      run_once: true
      any_errors_fatal: true

    - name: Plan the reset of each host
      flotilla.cluster.decision:
        about: reset
        given:
          present: "{{ __reset }}"
      register: __reset_plan

    # A fleetd that stops would move them to their standby machine.
    - name: Keep volumes where they are if the whole cluster goes
      ansible.builtin.shell:
        cmd: |
          echo '{"by": "reset.yml"}' >/run/fleet/agent/keep-volumes.json
        removes: /run/fleet/agent
      when: __reset_plan.etcd_keys | length == 0

    - name: Stop fleet
      flotilla.cluster.host_service:
        services: "{{ __reset_plan.first }}"
      when: __reset_plan.first | length > 0

    # A fleetd that is stopped stops its units, but one that had died before has left them. Containers are stopped by their
    # units, which need docker for that. systemd refuses to stop what it has not loaded, such as a template.
    - name: Stop the units that fleet has started
      ansible.builtin.shell:
        cmd: |
          set -eu
          for path in /run/fleet/services/* /run/fleet/units/*; do
              [ -e "$path" ] || continue
              unit=${path##*/}
              echo "stopping $unit"
              systemctl stop "$unit" || if systemctl is-active --quiet "$unit"; then exit 1; fi
              # it may never have been enabled
              systemctl disable --runtime --quiet "$unit" || true
              rm -f "$path" "/run/systemd/system/$unit"
              # systemd may have forgotten the unit already
              systemctl reset-failed "$unit" 2>/dev/null || true
          done
          systemctl daemon-reload
          rm -f /run/fleet.sock
        removes: /run/fleet/units
      register: __reset_units
      changed_when: __reset_units.stdout is search('^stopping ')
      when: not ansible_check_mode

    # after the containers, which are on its bridge
    - name: Take the machine out of the network
      ansible.builtin.shell:
        cmd: |
          set -eu
          systemctl stop flotilla-supervisor.socket flotilla-supervisor.service flotilla-proxy.service
          {{ __flotilla_look.host.folders.library }}/supervisor --remove
        removes: "{{ __flotilla_look.host.folders.library }}/supervisor"
      changed_when: true
      when: __flotilla_look.host.paths.network_role.kind != 'absent'

    # Else it would stay a peer, and be drained when it is added again. site.yml does so for a machine that was never reset.
    - name: Remove the machine's records from the remaining cluster
      flotilla.cluster.etcd_kv:
        keys: "{{ __reset_plan.etcd_keys }}"
        state: absent
      module_defaults:
        group/flotilla.cluster.etcd: "{{ __reset.etcd_access.login }}"
      when: __reset_plan.etcd_keys | length > 0
      ignore_errors: true # noqa: ignore-errors a machine can leave a cluster that does not answer

    # Replicas save their volumes when they stop, which may have failed.
    - name: List volumes that have no backup now
      ansible.builtin.import_tasks: tasks/unsaved_volumes.yml

    - name: Remove CoreOS compatibility
      ansible.builtin.include_role:
        name: flotilla.cluster.fleet
        tasks_from: coreos_absent
        rolespec_validate: false
      when:
        - __reset.fleet is not none
        - __reset.fleet.coreos_due

    # each unit stops before its files go
    - name: Remove services and their files
      flotilla.cluster.host_service:
        services: "{{ __reset_plan.services }}"

    - name: Remove the fleet group
      ansible.builtin.group:
        name: fleet
        state: absent
