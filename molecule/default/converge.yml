---
- name: Install the cluster as a user with sudo
  ansible.builtin.import_playbook: ../../playbooks/site.yml
  vars:
    ansible_user: core
    ansible_become: true
