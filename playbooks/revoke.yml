---
# Shuts out every machine that the inventory no longer has, such as one that was stolen, whether it still runs or not. A member
# of etcd has to leave by etcd_scale.yml first.
#
# etcd takes whatever its authorities have signed, and keeps connections that are open. So the authorities are replaced, for
# which members restart one at a time. Units on the other machines run on.
- name: Replace authorities and certificates
  ansible.builtin.import_playbook: rotate_certs.yml
  vars:
    rotate_certs_authorities: true

- name: See them leave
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

    - name: Tell what is left to do
      ansible.builtin.debug:
        msg: >-
          Only hosts of the inventory get into etcd now. Change the passwords of your services, which all machines could read, and look
          at 'fleetctl list-unit-files' for units that are not yours.

- name: Remove what etcd knows of those machines
  ansible.builtin.import_playbook: site.yml
