---
etcd_group: cluster
fleet_group: cluster
firewall_ports: [2376, 2379, 2380, 2382]
pki_directory: "{{ lookup('ansible.builtin.env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}/pki"
# tests/test_docker.py looks for it in all that was printed
registry_password: canary-0f3b6a1e
# One kept connection a host for Ansible and for the tests, which know no other way to share one. In the folder where
# tools/hosts.py looks for connections to end.
ansible_ssh_extra_args: -o ControlPath=/run/flotilla-hosts/mdock/cp/%C
