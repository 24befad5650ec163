---
# When quorum is lost for good: -e etcd_recover_survivor=HOST -e etcd_confirm=<etcd_token>.
# If you have a recent snapshot, prefer etcd_restore.yml.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
    __optional_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Recover etcd
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Prepare the hosts
      ansible.builtin.import_tasks: tasks/etcd_hosts.yml

    - name: Recover from one survivor
      ansible.builtin.include_role:
        name: flotilla.cluster.etcd
        tasks_from: recover
        rolespec_validate: false

- name: Point fleet at the recovered cluster
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Accept fleet's registry, or explain how
      ansible.builtin.import_tasks: tasks/accept_registry.yml
