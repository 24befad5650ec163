---
# Shuts out every machine that the inventory no longer has, such as one that was stolen, whether it still runs or not. A member
# of etcd has to leave by etcd_scale.yml first.
#
# etcd takes whatever its authorities have signed, and keeps connections that are open. So the authorities are replaced, for
# which members restart one at a time. Units on the other machines run on.
- name: Replace authorities and certificates
  ansible.builtin.import_playbook: rotate_certs.yml
  vars:
    rotate_certs_authorities: true

- name: Remove what etcd knows of those machines
  ansible.builtin.import_playbook: site.yml
