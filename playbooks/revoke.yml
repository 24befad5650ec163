---
# Revokes the access of every machine that is no longer in the inventory, such as a stolen one, even if it still runs. Remove an
# etcd member with etcd_scale.yml first.
#
# etcd accepts anything its CAs have signed, and keeps open connections. So the CAs are replaced, with a rolling restart of the
# members. Units on the other machines keep running.
- name: Replace CAs and certificates
  ansible.builtin.import_playbook: rotate_certs.yml
  vars:
    rotate_certs_authorities: true

- name: Wait for removed machines to leave
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  run_once: true
  tasks:
    - name: Wait until fleet has no more machines than the inventory
      flotilla.cluster.fleet_machine_info:
      register: __revoke_fleet
      until: __revoke_fleet.machines is defined and __revoke_fleet.machines | length <= groups[fleet_group | default('machines')] | length
      retries: 20
      delay: 5

    - name: Show the remaining steps
      ansible.builtin.debug:
        msg: >-
          Only hosts of the inventory get into etcd now. Change the passwords of your services, which all machines could read, and look
          at 'fleetctl list-unit-files' for units that are not yours.

- name: Remove those machines' records from etcd
  ansible.builtin.import_playbook: site.yml
