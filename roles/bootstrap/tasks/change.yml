---
- name: change | Install packages
  ansible.builtin.include_tasks: install.yml
  when: __bootstrap_install.missing | length > 0

- name: change | Set the host name
  ansible.builtin.include_tasks: hostname.yml
  when: __flotilla_plan.hosts[inventory_hostname].hostname != ''
