---
# An application belongs to the whole cluster: one host deploys for all, the first if it can.
- name: deploy | Deploy the application, and wait until it is up
  flotilla.cluster.deploy:
    name: "{{ service_application }}"
    compose: "{{ service_compose }}"
    compose_variables: "{{ service_compose_variables }}"
    services: "{{ service_list }}"
    proxies: "{{ service_proxies }}"
    backup: "{{ service_backup }}"
    verify: "{{ service_verify }}"
    state: "{{ service_state }}"
    pull: "{{ service_pull }}"
    timeout: "{{ service_timeout }}"
    monitor: "{{ service_monitor }}"
    wait: "{{ service_wait }}"
    rollback: "{{ service_rollback }}"
    allow_downtime: "{{ service_allow_downtime }}"
    accept_losses: "{{ service_accept_losses }}"
    new_volumes: "{{ service_new_volumes }}"
    adopt: "{{ service_adopt }}"
    build: "{{ service_builds }}"
    unavailable: report  # the role asks other hosts then, and fails if none answers
  register: __service_result
  run_once: true
  delegate_to: "{{ __service_delegate | default(inventory_hostname) }}"
