---
- name: install | Install the signed certificates on the host
  flotilla.cluster.pki_request:
  module_defaults:
    flotilla.cluster.pki_request: "{{ __pki_plan.installation }}"
  when:
    - __pki_plan.installation | length > 0
    - not ansible_check_mode
