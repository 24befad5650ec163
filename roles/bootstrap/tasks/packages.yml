---
# Entry point for other roles and for playbooks that only want packages.
- name: packages | Look at the host
  ansible.builtin.include_tasks: look.yml
  when: __flotilla_look is not defined

- name: packages | Decide which are missing
  flotilla.cluster.decision:
    about: packages
  register: __bootstrap_packages

- name: packages | Install them
  ansible.builtin.include_tasks: install.yml
  vars:
    __bootstrap_install: "{{ __bootstrap_packages }}"
  when: __bootstrap_install.missing | length > 0
