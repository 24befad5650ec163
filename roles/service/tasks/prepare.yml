---
- name: prepare | Look for data, and for what is in the way
  ansible.builtin.include_tasks: machines.yml
  vars:
    __service_sites: "{{ __service_plan.sites }}"
  when: __service_plan.look

- name: prepare | Decide with what machines have
  ansible.builtin.include_tasks: decide.yml
  vars:
    __service_asked: true
  when: __service_plan.look

- name: prepare | Install the programs that services need
  ansible.builtin.include_tasks: packages.yml
  vars:
    service_packages: "{{ __service_plan.packages }}"
  when: __service_plan.packages | length > 0

- name: prepare | See that containers can reach others by name
  ansible.builtin.include_tasks: names.yml
  when: __service_plan.names | length > 0

- name: prepare | Store passwords and other files
  flotilla.cluster.fleet_file:
    files: "{{ __service_plan.files }}"
  register: __service_files
  run_once: true
  delegate_to: "{{ __service_speaker | default(omit) }}"
  when: __service_plan.files | length > 0

- name: prepare | Give the units the new versions of their files
  ansible.builtin.include_tasks: decide.yml
  vars:
    __service_asked: true
  when: __service_files.files | default([]) != __service_plan.paths
