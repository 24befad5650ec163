---
- name: image | Build the image on one machine, and copy it to all
  block:
    - name: image | Build the image, unless a machine has it
      flotilla.cluster.image_build:
        name: "{{ __service_build.name }}"
        src: "{{ __service_build.src }}"
        dockerfile: "{{ __service_build.dockerfile }}"
        inline: "{{ __service_build.inline }}"
        options: "{{ __service_build.options }}"
      delegate_to: "{{ __service_build.host }}"
      register: __service_built
      run_once: true

    - name: image | Copy the image to machines that lack it
      flotilla.cluster.image_load:
        src: "{{ __service_built.archive }}"
  always:
    - name: image | Remove the archive
      ansible.builtin.file:
        path: "{{ __service_built.archive }}"
        state: absent
      delegate_to: localhost
      vars:
        ansible_connection: flotilla.cluster.controller
      run_once: true
      changed_when: false
      when: __service_built.archive is defined
