---
# With context, builds an image into the file archive. Without it, loads that file: on the first host by_hand, else by the module.
- name: Build or load an image that has a health check
  hosts: machines
  gather_facts: false
  become: true
  tasks:
    - name: Build the image
      when: context is defined
      run_once: true
      block:
        - name: Build it on the first host
          flotilla.cluster.image_build:
            name: checked:1
            src: "{{ context }}"
          register: built

        - name: Keep its archive
          ansible.builtin.command:
            argv: [mv, "{{ built.archive }}", "{{ archive }}"]
          delegate_to: localhost
          changed_when: true

    - name: Load the archive as a person would
      when: by_hand is defined
      run_once: true
      block:
        - name: Copy it
          ansible.builtin.copy:
            src: "{{ archive }}"
            dest: /root/checked.tar
            mode: "0600"

        - name: Load it
          ansible.builtin.command: podman load --input /root/checked.tar
          changed_when: true

    - name: Load the archive
      flotilla.cluster.image_load:
        src: "{{ archive }}"
      when: context is not defined and by_hand is not defined
