---
# Entry point for other roles and for playbooks that only want packages.
- name: packages | Inspect the host
  ansible.builtin.include_tasks: look.yml
  when: __flotilla_look is not defined

- name: packages | Find missing packages
  flotilla.cluster.decision:
    about: packages
  register: __bootstrap_packages

- name: packages | Install the packages
  ansible.builtin.include_tasks: install.yml
  vars:
    __bootstrap_install: "{{ __bootstrap_packages }}"
  when: __bootstrap_install.missing | length > 0
