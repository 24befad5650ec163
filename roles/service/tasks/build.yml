---
# An image is built once. Its name tells what it was built from, so who has that name has the image.
- name: build | Look who has the image
  ansible.builtin.command:
    argv: [docker, image, inspect, --format, "{{ '{{.Id}}' }}", "{{ __service_build.name }}"]
  register: __service_image
  changed_when: false
  failed_when: false
  check_mode: false
  ignore_unreachable: true

- name: build | Build it on one machine, and bring it to all
  vars:
    __service_asked: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('__service_image.rc', 'defined') }}"
    __service_lacking: "{{ __service_asked | rejectattr('__service_image.rc', 'eq', 0) | map(attribute='inventory_hostname') }}"
    __service_having: "{{ __service_asked | selectattr('__service_image.rc', 'eq', 0) | map(attribute='inventory_hostname') }}"
  when: __service_lacking | length > 0
  block:
    - name: build | Build it, unless a machine has it
      flotilla.cluster.image_build:
        name: "{{ __service_build.name }}"
        src: "{{ __service_build.src }}"
        dockerfile: "{{ __service_build.dockerfile }}"
        inline: "{{ __service_build.inline }}"
        options: "{{ __service_build.options }}"
      delegate_to: "{{ (__service_having + __service_lacking) | first }}"
      register: __service_built
      run_once: true

    - name: build | Bring it to those that lack it
      flotilla.cluster.image_load:
        src: "{{ __service_built.archive }}"
      when: not ansible_check_mode
  always:
    - name: build | Remove the archive
      ansible.builtin.file:
        path: "{{ __service_built.archive }}"
        state: absent
      delegate_to: localhost
      become: false
      run_once: true
      changed_when: false
      when: __service_built.archive is defined

# Its replicas go nowhere else. A host that could not load it has left the play.
- name: build | Tell fleet which machines have it
  flotilla.cluster.fleet_machine:
    metadata: "{{ {__service_build.key: 'yes'} }}"
  ignore_unreachable: true
  ignore_errors: true # noqa: ignore-errors one whose fleetd is down holds up no deployment
  when: __service_image.rc is defined
