---
- name: read | Parse the files with docker compose
  flotilla.cluster.decision:
    about: compose
    given:
      files: "{{ service_compose }}"
      folder: "{{ playbook_dir }}"
      name: "{{ service_group }}"
      variables: "{{ service_compose_variables }}"
      stored: "{{ __service_stored.units }}"
      proxies: "{{ service_proxies }}"
      may_build: "{{ service_builds | bool }}"
      present: "{{ __service_present.machines }}"
      removes: "{{ service_state == 'absent' }}"
      images: "{{ __service_images_said | default({}) }}"
    gather: "{{ __service_gather | default([]) }}"
  register: __service_compose
  run_once: true
