---
# Rebuilds a cluster of which all machines are lost, on new ones: docs/disaster-recovery.md.
#   ansible-playbook -i INVENTORY flotilla.cluster.disaster_recovery -e etcd_restore_snapshot=FILE -e etcd_confirm=<etcd_token>
# It needs the cluster's secrets (pki_directory), a snapshot of etcd, and the backups of the applications.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Check what is left of the cluster
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Require the snapshot and the cluster's secrets
      flotilla.cluster.decision:
        about: disaster_recovery
        given:
          here: "{{ '.' | realpath }}"
      run_once: true

- name: Set the new machines up
  ansible.builtin.import_playbook: site.yml

- name: Restore units, releases and secrets
  ansible.builtin.import_playbook: etcd_restore.yml
  vars:
    __machines_are_new: true

- name: Give the new machines their users of the restored etcd
  ansible.builtin.import_playbook: site.yml

- name: Restore the data
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Wait until fleet has joined the restored etcd
      ansible.builtin.import_tasks: tasks/await_machine.yml

    - name: Restore the volumes of the lost machines from their backups
      ansible.builtin.command:
        argv: ["{{ __flotilla_look.host.folders.commands }}/flotilla", restore, --lost, --yes]
      register: __restored
      changed_when: __restored.stdout | length > 0
      run_once: true

    - name: List the units
      flotilla.cluster.fleet_unit_info:
        fields: [desired_state]
      register: __units
      run_once: true

    - name: Wait until all units are up
      flotilla.cluster.fleet_unit:
        units: >-
          {{ __units.units | selectattr('desired_state', '==', 'launched')
             | map('dict2items') | map('selectattr', 'key', '==', 'name') | map('list') | map('items2dict') }}
      register: __started
      until: __started is succeeded
      # a service of another application may have waited for these
      retries: 4
      delay: 10
      run_once: true

    # Nothing is lost any more, so this only tries them: also those of applications without data.
    - name: Wait until all applications answer at their addresses
      ansible.builtin.command:
        argv: ["{{ __flotilla_look.host.folders.commands }}/flotilla", restore, --lost, --yes]
      changed_when: false
      run_once: true
