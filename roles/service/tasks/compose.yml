---
- name: compose | Ask fleet which machines have built images
  flotilla.cluster.fleet_machine_info:
  register: __service_present
  run_once: true
  delegate_to: "{{ __service_delegate | default(inventory_hostname) }}"

- name: compose | Read the compose files
  ansible.builtin.import_tasks: read.yml

- name: compose | Build images
  ansible.builtin.include_tasks: build.yml
  when: __service_compose.builds | length > 0

# At which ports others answer is in the files only where it has to be said.
- name: compose | Read the images' exposed ports
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', lookup('ansible.builtin.file', 'images.sh'), 'sh'] + __service_compose.unknown }}"
  register: __service_images
  changed_when: false
  # the next task fails with a clearer message
  failed_when: false
  check_mode: false
  run_once: true
  delegate_to: "{{ __service_delegate | default(inventory_hostname) }}"
  when: __service_compose.unknown | length > 0

- name: compose | Fail if an image is unavailable
  ansible.builtin.fail:
    msg: >-
      Nothing was changed. {{ __service_images.stderr_lines | default(['no answer']) | last }}. An image that is not in a registry
      must be on all machines: add "build" to its service, or copy it there with the image_load module.
  run_once: true
  when:
    - __service_images.rc | default(0) != 0
    # one that would be built first is nowhere yet
    - not ansible_check_mode

# No proxy can listen at a port that is taken, and docker would make an external volume anew.
- name: compose | Check the machines' ports and volumes
  ansible.builtin.include_tasks: machines.yml
  vars:
    __service_sites: "{{ __service_compose.sites }}"
  when: __service_compose.look

- name: compose | Plan with the machines' answers
  ansible.builtin.include_tasks: read.yml
  vars:
    __service_images_said: "{{ dict(__service_compose.unknown | zip(__service_images.stdout_lines | default([]) | map('from_json'))) }}"
    __service_gather: "{{ ['__service_machine'] if __service_compose.look else [] }}"
  when: __service_compose.look or __service_compose.unknown | length > 0
