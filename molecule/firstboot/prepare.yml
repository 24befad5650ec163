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

- name: Put the release of etcd where the machines will fetch it
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Copy it, unless the machines have the bundle
      ansible.builtin.command:
        argv:
          - install
          - -D
          - "{{ playbook_dir }}/../../tests/output/etcd.tar.gz"
          - "{{ cloud_config_directory }}/{{ item }}{{ etcd_release_url }}"
      changed_when: true
      loop: "{{ groups['etcd'] if etcd_release_url is defined else [] }}"
