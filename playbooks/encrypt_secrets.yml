---
# Encrypts the cluster's secrets on the controller that are still plain, with pki_ca_passphrase or the vault password of the run,
# and lets git see all that are encrypted. It contacts no host.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Encrypt the cluster's secrets
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  run_once: true
  tasks:
    - name: Encrypt the files that are plain
      flotilla.cluster.decision:
        about: secret_encryption
      register: __encryption

    - name: Show the next step
      ansible.builtin.debug:
        msg: "{{ __encryption.summary }}"
      when: not ansible_check_mode
