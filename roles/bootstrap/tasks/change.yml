---
- name: change | Install packages
  ansible.builtin.include_tasks: install.yml
  vars:
    __bootstrap_install: "{{ __flotilla_plan.hosts[inventory_hostname].installation }}"
  when: __bootstrap_install.missing | length > 0

- name: change | Set the host name
  ansible.builtin.hostname:
    name: "{{ bootstrap_hostname }}"
  when: __flotilla_plan.hosts[inventory_hostname].hostname != ''
