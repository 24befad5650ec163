---
- name: write | Write the documents
  flotilla.cluster.cloud_config:
    config: "{{ __cloud_config_plan.config }}"
    secret_files: "{{ __cloud_config_plan.secret_files }}"
    format: "{{ cloud_config_format }}"
    target: "{{ cloud_config_target }}"
    addresses: "{{ __cloud_config_plan.addresses }}"
    allow_secrets: "{{ cloud_config_allow_secrets }}"
    stub_url: "{{ cloud_config_stub_url | default(omit, true) }}"
    dest: "{{ cloud_config_folder }}"
    mode: "{{ cloud_config_mode }}"
  delegate_to: "{{ cloud_config_server }}"
  register: __cloud_config_written

- name: write | Build an ISO of the documents
  ansible.builtin.include_tasks: iso.yml
  when: cloud_config_media == 'iso'
