---
- name: install_apt | Download and install the packages
  flotilla.cluster.with_progress:
    module: ansible.builtin.apt
    options: "{{ __bootstrap_apt_options | combine({'name': __bootstrap_install.missing}) }}"
  environment: "{{ __bootstrap_apt_environment }}"
  register: __bootstrap_apt
  # Tried again below. Not by a rescue: with any_errors_fatal the hosts without a failure would go there, too.
  failed_when: false

- name: install_apt | Try again if that failed
  ansible.builtin.include_tasks: install_apt_again.yml
  when: __bootstrap_apt.msg is defined

- name: install_apt | Record the installed packages
  flotilla.cluster.host_info:
    installed: ["{{ __bootstrap_apt }}", "{{ __bootstrap_apt_again | default({}) }}"]
  register: __flotilla_look # noqa: var-naming[no-role-prefix] all roles share it
