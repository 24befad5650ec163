---
- name: Inspect the host
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: look
    rolespec_validate: false
  when: __flotilla_look is not defined

- name: Inspect the server and the machines' reports
  ansible.builtin.command:
    argv:
      - find
      - "{{ netboot_directory }}/http/assets"
      - "{{ netboot_directory }}/http/keys"
      - "{{ netboot_directory }}/http/machines"
      - "{{ netboot_directory }}/state"
      - -mindepth
      - "1"
      - -maxdepth
      - "2"
  register: __netboot_present
  changed_when: false
  # nothing is there before the first run
  failed_when: false
  check_mode: false

- name: Plan the host
  flotilla.cluster.decision:
    about: netboot
    given:
      present: "{{ __netboot_present.stdout_lines }}"
  register: __netboot_plan

- name: Install packages
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: packages
    rolespec_validate: false
  vars:
    bootstrap_packages: "{{ __netboot_plan.packages }}"
  when: __netboot_plan.packages | length > 0

- name: Install kernel, initramfs and image
  ansible.builtin.include_tasks: asset.yml
  loop: "{{ __netboot_plan.assets }}"
  loop_control:
    loop_var: __netboot_asset
    label: "{{ __netboot_asset.url }}"

- name: Run the services
  flotilla.cluster.host_service:
    services: "{{ __netboot_plan.services }}"

- name: Show the machines' reports
  ansible.builtin.debug:
    msg: "{{ __netboot_plan.told }}"
