---
- name: hostname | Set the host name
  ansible.builtin.hostname:
    name: "{{ bootstrap_hostname }}"
