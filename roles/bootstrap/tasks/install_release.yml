---
# Entry point for roles that install a release of a program: from the archive on the controller to a folder of its own on
# the host. What it takes is bootstrap_release.
- name: install_release | Show what would be installed
  ansible.builtin.debug:
    msg: >-
      Would install {{ bootstrap_release.name }} {{ bootstrap_release.version }} from {{ bootstrap_release.url }} in
      {{ bootstrap_release.directory }}.
  changed_when: true
  when: ansible_check_mode

- name: install_release | Copy the release to the host
  when: not ansible_check_mode
  block:
    - name: install_release | Create the folder
      ansible.builtin.file:
        path: "{{ item }}"
        state: directory
        owner: root
        group: root
        mode: "0755"
      loop: ["{{ bootstrap_release.directory | dirname }}", "{{ bootstrap_release.directory }}.part"]

    - name: install_release | Unpack to a temporary folder
      ansible.builtin.unarchive:
        src: "{{ bootstrap_release.archive }}"
        dest: "{{ bootstrap_release.directory }}.part"
        owner: root
        group: root
        # tar would leave out what the administrators' umask leaves out, and services are not root
        mode: u=rwX,go=rX
        extra_opts: [--strip-components=1, --no-same-permissions]

    # A rename: the version is there as a whole or not at all.
    - name: install_release | Move the release into place
      ansible.builtin.command:
        argv: [mv, --no-target-directory, "{{ bootstrap_release.directory }}.part", "{{ bootstrap_release.directory }}"]
        creates: "{{ bootstrap_release.directory }}"

    - name: install_release | Remove old versions
      ansible.builtin.import_tasks: prune_versions.yml
      vars:
        bootstrap_versions:
          folder: "{{ bootstrap_release.directory | dirname }}"
          keep: "{{ bootstrap_release.directory | basename }} $(readlink current)"
