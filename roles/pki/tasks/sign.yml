---
# Entry point for a play that leaves it to a later task to install what is signed.
- name: sign | Check keys and certificates
  flotilla.cluster.pki_request:
  module_defaults:
    flotilla.cluster.pki_request: "{{ __pki_plan.options }}"
  register: __pki_result

- name: sign | Sign for all hosts, and create missing CAs
  flotilla.cluster.pki_authority:
    directory: "{{ pki_directory }}"
    authorities: "{{ __pki_plan.authorities }}"
    cluster: "{{ pki_cluster }}"
    passphrase: "{{ pki_ca_passphrase }}"
    secrets: "{{ pki_secrets }}"
    read_only: "{{ omit if pki_read_only is none else pki_read_only }}"
    authority_days: "{{ pki_ca_days }}"
    days: "{{ pki_days }}"
    requests_in: __pki_result
  register: __pki_signed
  run_once: true

- name: sign | Plan the certificates
  flotilla.cluster.cluster_plan:
    roles: "{{ __flotilla_roles | default(['pki']) }}"
    by_group: "{{ __flotilla_roles is defined }}"
  register: __flotilla_plan # noqa: var-naming[no-role-prefix] all roles share it
  run_once: true
