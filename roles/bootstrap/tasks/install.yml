---
# What it takes is __bootstrap_install, a decision of _plan/packages.py.
- name: install | Install missing packages with the system's package manager
  when: __bootstrap_install.by == 'package'
  block:
    - name: install | Install
      ansible.builtin.package:
        name: "{{ __bootstrap_install.missing }}"

    - name: install | Inspect the installed packages
      flotilla.cluster.host_info:
        packages: ["*"]
        ports: false
      register: __bootstrap_now

- name: install | Install missing packages with apt
  when: __bootstrap_install.by == 'apt'
  block:
    - name: install | Update stale package lists
      ansible.builtin.include_tasks: update.yml
      when: __bootstrap_install.update_lists

    - name: install | Install from the current package lists
      ansible.builtin.apt: &apt
        name: "{{ __bootstrap_install.missing }}"
        install_recommends: false
        # what the machine has stays
        fail_on_autoremove: true
        # nothing starts before its role has configured it
        policy_rc_d: 101
        lock_timeout: 300
      register: __bootstrap_apt
      # Tried again below. Not by a rescue: with any_errors_fatal the hosts without a failure would go there, too.
      failed_when: false

    # Lists that are young can still name versions that the archive has replaced since.
    - name: install | Update package lists after a failure
      ansible.builtin.include_tasks: update.yml
      when: __bootstrap_apt.msg is defined

    - name: install | Install from the updated package lists
      ansible.builtin.apt: *apt
      register: __bootstrap_apt_again
      when: __bootstrap_apt.msg is defined

- name: install | Simulate the installation
  ansible.builtin.debug:
    msg: "apt would install {{ __bootstrap_install.missing | join(', ') }} and what they depend on."
  changed_when: true
  when: __bootstrap_install.by == 'nobody'

- name: install | Record the installed packages
  flotilla.cluster.host_info:
    installed: ["{{ __bootstrap_now }}", "{{ __bootstrap_apt }}", "{{ __bootstrap_apt_again }}"]
  register: __flotilla_look # noqa: var-naming[no-role-prefix] all roles share it
