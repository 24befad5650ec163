---
- name: prepare | Check for existing data and conflicts
  ansible.builtin.include_tasks: machines.yml
  vars:
    __service_sites: "{{ __service_plan.sites }}"
  when: __service_plan.look

- name: prepare | Plan with the machines' state
  ansible.builtin.include_tasks: decide.yml
  vars:
    __service_asked: true
  when: __service_plan.look

# After site.yml in the same playbook, the facts are from before fleet was installed.
- name: prepare | Inspect the hosts again
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: look
    rolespec_validate: false
  when: __service_plan.packages | length > 0 and __flotilla_look is defined

- name: prepare | Install the programs that services need
  ansible.builtin.include_tasks: packages.yml
  vars:
    service_packages: "{{ __service_plan.packages }}"
  when: __service_plan.packages | length > 0

- name: prepare | Check that containers can reach others by name
  ansible.builtin.include_tasks: names.yml
  when: __service_plan.names | length > 0

- name: prepare | Store passwords and other files
  flotilla.cluster.fleet_file:
    files: "{{ __service_plan.files }}"
  register: __service_files
  run_once: true
  delegate_to: "{{ __service_delegate | default(omit) }}"
  when: __service_plan.files | length > 0

- name: prepare | Plan with the new versions of the files
  ansible.builtin.include_tasks: decide.yml
  vars:
    __service_asked: true
  when: __service_files.files | default([]) != __service_plan.paths

- name: prepare | Check new settings of backups
  ansible.builtin.include_tasks: backups.yml
  when: __service_plan.backup_check | length > 0
