---
fleet_group: firstboot
pki_directory: "{{ lookup('ansible.builtin.env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}/pki"
# One kept connection a host for Ansible and for the tests, which know no other way to share one. In the folder where
# tools/hosts.py looks for connections to end.
ansible_ssh_extra_args: -o ControlPath=/run/flotilla-hosts/firstboot/cp/%C

cloud_config_member: true
cloud_config_directory: "{{ lookup('ansible.builtin.env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}/seeds"
cloud_config_discovery_url: "http://{{ hostvars['fb-04'].ansible_host }}:8087"
# The seed is a folder of the machine's own disk, which root alone can read.
cloud_config_allow_secrets: true
# The image brings them, as an image of CoreOS did.
cloud_config_packages: []
# where a disk has them
cloud_config_folder: "{{ cloud_config_directory }}/{{ inventory_hostname }}/var/lib/cloud/seed/nocloud"
