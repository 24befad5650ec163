---
- name: Remove the documents of an earlier run
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Remove their folder
      ansible.builtin.file:
        path: "{{ cloud_config_directory }}"
        state: absent

- name: Prepare
  hosts: discovery
  gather_facts: false
  roles:
    - role: flotilla.cluster.discovery
