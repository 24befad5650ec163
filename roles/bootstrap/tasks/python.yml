---
# Entry point for hosts that may have no Python: nothing before it may need one. One call where there is a Python.
- name: python | Choose the source
  flotilla.cluster.decision:
    about: python
  register: __bootstrap_python

- name: python | Download the archive to the controller
  ansible.builtin.include_tasks: fetch_release.yml
  vars:
    bootstrap_release:
      name: bootstrap_python
      version: ""
      url: "{{ bootstrap_python_release_url }}"
      sha256: "{{ bootstrap_python_release_sha256 }}"
      archive: "{{ __bootstrap_python.archive }}"
      directory: "{{ bootstrap_python_directory }}"
  when: __bootstrap_python.download

- name: python | Ensure Python
  flotilla.cluster.python_push:
    archive: "{{ __bootstrap_python.archive | default(omit, true) }}"
    sha256: "{{ bootstrap_python_release_sha256 | default(omit, true) }}"
    directory: "{{ bootstrap_python_directory }}"
    minimum: "{{ __bootstrap_python.minimum }}"
  register: __bootstrap_pushed

- name: python | Use this Python for the rest of the play
  ansible.builtin.set_fact:
    ansible_python_interpreter: "{{ __bootstrap_pushed.interpreter }}" # noqa: var-naming[no-role-prefix] Ansible's own
  when: not ansible_check_mode or not __bootstrap_pushed.changed
