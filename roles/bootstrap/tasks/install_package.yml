---
- name: install_package | Install missing packages with the system's package manager
  ansible.builtin.package:
    name: "{{ __bootstrap_install.missing }}"

- name: install_package | Inspect the installed packages
  flotilla.cluster.host_info:
    packages: ["*"]
    ports: false
  register: __bootstrap_now

- name: install_package | Record the installed packages
  flotilla.cluster.host_info:
    installed: ["{{ __bootstrap_now }}"]
  register: __flotilla_look # noqa: var-naming[no-role-prefix] all roles share it
