---
# The authorities live as long as the hosts. The key is of no worth, but it is encrypted like one that is.
pki_directory: "{{ lookup('ansible.builtin.env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}/pki"
pki_ca_passphrase: not a secret
# One kept connection a host for Ansible and for the tests, which know no other way to share one. In the folder where
# tools/hosts.py looks for connections to end.
ansible_ssh_extra_args: -o ControlPath=/run/flotilla-hosts/molsvc/cp/%C
