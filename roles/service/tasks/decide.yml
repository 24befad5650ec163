---
- name: decide | Validate the services and plan their units
  flotilla.cluster.decision:
    about: service
    given:
      stored: "{{ __service_stored.units }}"
      composed: "{{ __service_compose | default({}) }}"
      present: "{{ __service_present.machines | default([]) }}"
      files: "{{ __service_files.files | default([]) }}"
      asked: "{{ __service_asked | default(false) }}"
      names: "{{ query('ansible.builtin.varnames', '.') }}"
    gather: [__service_machine]
  register: __service_plan
  run_once: true
