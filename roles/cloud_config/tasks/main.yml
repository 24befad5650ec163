---
- name: Plan the machine's documents
  flotilla.cluster.decision:
    about: cloud_config
  register: __cloud_config_plan

- name: Make git ignore the documents and keys on the controller
  flotilla.cluster.decision:
    about: untracked
    given:
      directory: "{{ cloud_config_directory }}"
      folder: "{{ cloud_config_folder if cloud_config_server in __cloud_config_controller else '' }}"
  when: cloud_config_member or (cloud_config_media != 'live' and cloud_config_server in __cloud_config_controller)

- name: Describe a member of the cluster
  ansible.builtin.include_tasks: member.yml
  when: cloud_config_member

- name: Write the documents on the controller
  ansible.builtin.include_tasks: write.yml
  vars:
    ansible_connection: flotilla.cluster.controller
  when:
    - cloud_config_media != 'live'
    - cloud_config_server in __cloud_config_controller

- name: Write the documents on a server
  ansible.builtin.include_tasks: write.yml
  when:
    - cloud_config_media != 'live'
    - cloud_config_server not in __cloud_config_controller

- name: Apply the description to the running host
  flotilla.cluster.cloud_config_apply:
    config: "{{ __cloud_config_plan.description }}"
    addresses: "{{ __cloud_config_plan.addresses }}"
    persistent: "{{ cloud_config_persistent }}"
  when: cloud_config_media == 'live'
