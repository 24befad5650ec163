---
# This file and those that it includes take __bootstrap_install, a decision of _plan/packages.py.
- name: install | Update stale package lists
  ansible.builtin.include_tasks: update.yml
  when:
    - __bootstrap_install.by == 'apt'
    - __bootstrap_install.update_lists

- name: install | Check the package sources
  ansible.builtin.include_tasks: sources.yml
  when: __bootstrap_install.required | length > 0

- name: install | Install missing packages
  ansible.builtin.include_tasks: install_{{ __bootstrap_install.by }}.yml
