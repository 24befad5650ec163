---
- name: Prepare
  hosts: machines
  gather_facts: false
  tasks:
    - name: Add a user with sudo
      ansible.builtin.script: ../../tests/support/road/add_admin.sh
      args:
        creates: /etc/sudoers.d/core

    # fresh/ asks what changed after it
    - name: Set a mark in time
      ansible.builtin.file:
        path: /run/molecule-mark
        state: touch
        mode: "0600"
