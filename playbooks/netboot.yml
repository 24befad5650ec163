---
# Machines of the group "bare" (netboot_group) that are switched on and boot from the network install themselves, from the
# host of the group "netboot". See roles/netboot/README.md.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      netboot_server_group: "{{ netboot_server_group | default('netboot') }}"
    __optional_groups:
      netboot_group: "{{ netboot_group | default('bare') }}"

- name: Render the documents for network installs
  hosts: "{{ netboot_group | default('bare') }}"
  gather_facts: false # nobody connects to them; they need not be there yet
  strategy: linear
  any_errors_fatal: true
  roles:
    - role: flotilla.cluster.cloud_config

- name: Serve the boot files
  hosts: "{{ netboot_server_group | default('netboot') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  roles:
    - role: flotilla.cluster.netboot
