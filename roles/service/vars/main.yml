---
__service_compose_given:
  files: "{{ service_compose }}"
  folder: "{{ playbook_dir }}"
  name: "{{ service_group }}"
  variables: "{{ service_compose_variables }}"
  stored: "{{ __service_stored.units }}"
  proxies: "{{ service_proxies }}"
  may_build: "{{ service_builds | bool }}"
  present: "{{ __service_present.machines }}"
  removes: "{{ service_state == 'absent' }}"
# The second answer knows what images say of themselves.
__service_composed: >-
  {{ {} if service_compose | length == 0 else __service_compose if __service_compose.services is defined else __service_compose_first }}
__service_group: "{{ service_group or __service_composed.name | default('') }}"
__service_list: "{{ [] if service_state == 'absent' else service_list + __service_composed.services | default([]) }}"
__service_proxies: "{{ [] if service_state == 'absent' else service_proxies + __service_composed.proxies | default([]) }}"
# What machines have, none as long as they were not asked; with compose files also those that --limit leaves out.
__service_machines: >-
  {{ ansible_play_hosts_all | union(groups[fleet_group | default('machines')] | default([]) if service_compose else []) }}
__service_machines_lines: "{{ __service_machines | map('extract', hostvars) | map(attribute='__service_machine.stdout_lines', default=[]) }}"
__service_machines_said: "{{ dict(__service_machines | zip(__service_machines_lines)) if __service_machines_lines | select | length > 0 else none }}"
# fleet knows where its own data are. Those from before may be on any machine, which a deployment from git cannot ask.
__service_plan: >-
  {{ __service_list | flotilla.cluster.service_plan(__service_stored.units, __service_group, __service_proxies, __service_paths,
  ansible_host | default(inventory_hostname), __service_machines_said if service_builds | bool else {},
  service_new_volumes | bool) }}
# where machines have the files that were stored
__service_paths: "{{ __service_files.files | default([]) | items2dict(key_name='name', value_name='path') }}"
__service_files: {}
