---
# Even recent package lists can name versions that the archive has replaced since.
- name: install_apt_again | Update package lists after a failure
  ansible.builtin.include_tasks: update.yml

- name: install_apt_again | Install from the updated package lists
  flotilla.cluster.with_progress:
    module: ansible.builtin.apt
    options: "{{ __bootstrap_apt_options | combine({'name': __bootstrap_install.missing}) }}"
  environment: "{{ __bootstrap_apt_environment }}"
  register: __bootstrap_apt_again
