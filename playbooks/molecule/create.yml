---
# Molecule's step create: a local host (systemd-nspawn) for each platform. See docs/molecule.md.
#   platforms:
#     - {name: db-01, groups: [etcd]}
#     - {name: web-01, groups: [machines], suite: trixie}
# groups    by default all are in machines, and the first 1, 3 or 5 in etcd
# suite     the release of Debian; by default the machine's
# packages  installed, the default, has docker and etcd in the image; with cached the roles install them; cloud adds cloud-init;
#           immutable imitates Flatcar, and needs bootstrap_bundle
# started   false leaves the host off
- name: Create
  hosts: localhost
  gather_facts: false
  strategy: linear
  vars:
    ansible_connection: flotilla.cluster.controller
  tasks:
    - name: Create and start the local hosts
      flotilla.cluster.molecule_cluster:
        step: create

    - name: Read the new inventory
      ansible.builtin.meta: refresh_inventory

    - name: Check that the inventory leads to test machines only
      flotilla.cluster.molecule_cluster:
        step: check
