---
# Revokes the access of every machine that is no longer in the inventory, such as a stolen one, even if it still runs. Remove an
# etcd member with etcd_scale.yml first.
#
# etcd accepts anything its CAs have signed, and keeps open connections. So the CAs are replaced, with a rolling restart of the
# members, and then the key and the passwords that the machine shared with the others. Units on the other machines keep running.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Check the secrets before any is replaced
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Run the preflight
      ansible.builtin.import_tasks: tasks/check_secrets.yml

- name: Replace CAs and certificates
  ansible.builtin.import_playbook: rotate_certs.yml
  vars:
    rotate_certs_authorities: true

- name: Wait for removed machines to leave
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  run_once: true
  tasks:
    - name: Wait until fleet has no more machines than the inventory
      flotilla.cluster.fleet_machine_info:
      register: __revoke_fleet
      until: __revoke_fleet.machines is defined and __revoke_fleet.machines | length <= groups[fleet_group | default('machines')] | length
      retries: 20
      delay: 5

- name: Replace the key of files, and the passwords of etcd's users
  ansible.builtin.import_playbook: rotate_secrets.yml

- name: Take removed machines out of the network
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  run_once: true
  tasks:
    - name: Remove their records where etcd has no users, with which site.yml removes them
      flotilla.cluster.fleet_etcd_users:
        machines: "{{ groups[fleet_group | default('machines')] | map('extract', hostvars, ['__flotilla_look', 'host', 'machine_id']) }}"
        prefix: "{{ fleet_etcd_key_prefix | default(omit) }}"
      module_defaults:
        group/flotilla.cluster.etcd: "{{ __flotilla_plan.users.login }}"
      when: not __flotilla_plan.users.wanted

- name: Report what the machines could read
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  run_once: true
  tasks:
    - name: List the secrets that only you can replace
      flotilla.cluster.decision:
        about: revocation
        given:
          files: "{{ __reencrypted.stored.reencrypted + __reencrypted.stored.unchanged }}"
      register: __revocation

    - name: Show the remaining steps
      ansible.builtin.debug:
        msg:
          done: Only hosts of the inventory get into etcd now. The CAs, the key of files and the shared passwords of etcd are new.
          replace these secrets, which a revoked machine could read: "{{ __revocation.exposed }}"
          also: Look at 'fleetctl list-unit-files' for units that are not yours, and back up pki_directory again.
