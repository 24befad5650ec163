---
# Entry point that renders the documents of many machines in one call. What a member runs is worked out by templates of the
# roles, for one host at a time, so it is for machines that join later, by site.yml, or by what their descriptions say.
- name: many | Make git ignore the documents
  flotilla.cluster.decision:
    about: untracked
    given:
      directory: "{{ cloud_config_directory }}"
  run_once: true
  when: cloud_config_server in __cloud_config_controller

- name: many | Write the documents on the controller
  flotilla.cluster.cloud_config: &documents
    machines: "{{ hostvars | flotilla.cluster.cloud_config_machines(cloud_config_machines, cloud_config_directory) }}"
    format: "{{ cloud_config_format }}"
    target: "{{ cloud_config_target }}"
    allow_secrets: "{{ cloud_config_allow_secrets }}"
    mode: "{{ cloud_config_mode }}"
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
  run_once: true
  when: cloud_config_server in __cloud_config_controller

- name: many | Write the documents on a server
  flotilla.cluster.cloud_config: *documents
  delegate_to: "{{ cloud_config_server }}"
  run_once: true
  when: cloud_config_server not in __cloud_config_controller
