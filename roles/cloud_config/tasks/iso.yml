---
- name: iso | Check for an existing ISO
  ansible.builtin.stat:
    path: "{{ cloud_config_folder }}.iso"
    get_checksum: false
  delegate_to: "{{ cloud_config_server }}"
  register: __cloud_config_iso

- name: iso | Read what the ISO was built from
  ansible.builtin.slurp:
    src: "{{ cloud_config_folder }}.iso.digest"
  delegate_to: "{{ cloud_config_server }}"
  register: __cloud_config_iso_digest
  failed_when: false

- name: iso | Build the ISO
  when: >-
    not __cloud_config_iso.stat.exists
    or __cloud_config_iso_digest.content | default('') | b64decode != __cloud_config_written.digest
  delegate_to: "{{ cloud_config_server }}"
  block:
    # Keys may be in it, and both xorriso and Ansible make files that others can read, if only for a moment.
    - name: iso | Create a private folder
      ansible.builtin.file:
        path: "{{ cloud_config_folder }}.iso.new"
        state: directory
        mode: "0700"

    - name: iso | Build the image in the private folder
      when: not ansible_check_mode
      block:
        - name: iso | Write the image
          ansible.builtin.command:
            argv:
              - xorriso
              - -as
              - genisoimage
              - -quiet
              - -output
              - "{{ cloud_config_folder }}.iso.new/image"
              - -volid
              - "{{ __cloud_config_plan.label }}"
              - -joliet
              - -rock
              - "{{ cloud_config_folder }}/"
          changed_when: true

        - name: iso | Set the image's mode
          ansible.builtin.file:
            path: "{{ cloud_config_folder }}.iso.new/image"
            mode: "{{ cloud_config_mode }}"

        - name: iso | Move the image into place
          ansible.builtin.command:
            argv: [mv, --force, "{{ cloud_config_folder }}.iso.new/image", "{{ cloud_config_folder }}.iso"]
          changed_when: true

        - name: iso | Record what the ISO was built from
          ansible.builtin.copy:
            content: "{{ __cloud_config_written.digest }}"
            dest: "{{ cloud_config_folder }}.iso.digest"
            mode: "0600"

        - name: iso | Remove the folder
          ansible.builtin.file:
            path: "{{ cloud_config_folder }}.iso.new"
            state: absent
