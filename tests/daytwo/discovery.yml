---
# A private discovery service, for tests.
- name: Run a discovery service
  hosts: discovery
  gather_facts: false
  any_errors_fatal: true
  vars:
    pki_etcd_group: discovery
  tasks:
    - name: Check the host and install packages
      ansible.builtin.import_role:
        name: flotilla.cluster.bootstrap

    - name: Make keys and certificates
      ansible.builtin.import_role:
        name: flotilla.cluster.pki

    - name: Run the service
      ansible.builtin.import_role:
        name: flotilla.cluster.discovery
