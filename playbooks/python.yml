---
# Installs Python on hosts that lack it, for the plays that follow in the same run:
# ansible-playbook playbooks/python.yml playbooks/site.yml -e bootstrap_python_release_url=... -e bootstrap_python_release_sha256=...
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Ensure Python on all hosts
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Install Python where it is missing
      ansible.builtin.import_role:
        name: flotilla.cluster.bootstrap
        tasks_from: python
