---
# Rebuilds a cluster of which all machines are lost, on new ones: docs/disaster-recovery.md.
#   ansible-playbook -i INVENTORY flotilla.cluster.disaster_recovery -e etcd_restore_snapshot=FILE -e etcd_confirm=<etcd_token>
# It needs the cluster's secrets (pki_directory), a snapshot of etcd, and the backups of the applications.
# A second run with the same snapshot leaves etcd as it is, and restores only the volumes that are still lost.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Check what is left of the cluster
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Require the snapshot and the cluster's secrets
      flotilla.cluster.decision:
        about: disaster_recovery
        given:
          here: "{{ '.' | realpath }}"
      register: __recovery
      run_once: true

- name: Set the new machines up
  ansible.builtin.import_playbook: site.yml

- name: Find out what an earlier run has done
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Ask etcd which snapshot it was made from
      flotilla.cluster.etcd_kv_info:
        keys: [/flotilla/recovered, /flotilla/recovered-access]
      module_defaults: &etcd
        group/flotilla.cluster.etcd: "{{ __flotilla_plan.hosts[inventory_hostname].etcd_access.patient }}"
      register: __recovered
      run_once: true

- name: Restore units, releases and secrets
  ansible.builtin.import_playbook: etcd_restore.yml
  when: __recovered.data.get('/flotilla/recovered') != __recovery.sha256
  vars:
    __machines_are_new: true

# Before the next play, after which services may write.
- name: Keep a second run from restoring etcd again
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Record the snapshot in etcd
      flotilla.cluster.etcd_kv:
        keys:
          /flotilla/recovered: "{{ __recovery.sha256 }}"
      module_defaults: *etcd
      run_once: true

- name: Give the new machines their users of the restored etcd
  ansible.builtin.import_playbook: site.yml

- name: End the snapshot's access keys
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Wait until fleet has joined the restored etcd
      ansible.builtin.import_tasks: tasks/await_machine.yml

    - name: List the access keys
      ansible.builtin.command:
        argv: ["{{ __flotilla_look.host.folders.commands }}/flotilla", access, ls, --format=json]
      register: __access
      changed_when: false
      run_once: true

    # Only the lost machines knew which of them were removed after the snapshot.
    - name: Remove the access keys
      when: not ansible_check_mode and __names | length > 0 and __recovered.data.get('/flotilla/recovered-access') != __recovery.sha256
      run_once: true
      vars:
        __names: "{{ (__access.stdout | from_json)['keys'] | map(attribute='name') | list }}"
      block:
        - name: Remove them from the cluster
          ansible.builtin.command:
            argv: "{{ [__flotilla_look.host.folders.commands ~ '/flotilla', 'access', 'rm'] + __names }}"
          changed_when: true

        - name: Say how to make them anew
          ansible.builtin.debug:
            msg: >-
              The access key {{ item.name }} has ended, as it may have been removed after the snapshot. If its holder is to keep access,
              give them a new one: flotilla access add {{ item.name }} --role {{ item.role }}
              --app={{ item.applications | join(' --app=') }} >{{ item.name }}.key
          loop: "{{ (__access.stdout | from_json)['keys'] if not ansible_check_mode else [] }}"
          loop_control:
            label: "{{ item.name }}"

- name: Keep a second run from ending new access keys
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Record in etcd that the snapshot's keys have ended
      flotilla.cluster.etcd_kv:
        keys:
          /flotilla/recovered-access: "{{ __recovery.sha256 }}"
      module_defaults: *etcd
      run_once: true

- name: Restore the data
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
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
