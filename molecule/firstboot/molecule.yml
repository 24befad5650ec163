---
# Three hosts that get user-data and nothing else become a cluster at their first boot. No play ever runs on them.
platforms:
  - {name: fb-01, packages: cloud, groups: [firstboot, etcd], started: false}
  - {name: fb-02, packages: cloud, groups: [firstboot, etcd], started: false}
  - {name: fb-03, packages: cloud, groups: [firstboot, etcd], started: false}
  - {name: fb-04, packages: cloud, groups: [discovery]} # where the others find each other
provisioner:
  inventory:
    group_vars:
      all:
        # built by make pinned-etcd; prepare.yml puts it on the disks
        etcd_source: release
        etcd_release_url: /var/cache/etcd.tar.gz
        etcd_release_sha256: "{{ lookup('ansible.builtin.file', '${MOLECULE_PROJECT_DIRECTORY}/tests/output/etcd.tar.gz.sha256') }}"
        fleet_group: firstboot
        cloud_config_member: true
        cloud_config_directory: "${MOLECULE_EPHEMERAL_DIRECTORY}/seeds"
        cloud_config_discovery_url: "http://{{ hostvars['fb-04'].ansible_host }}:8087"
        # The seed is a folder of the machine's own disk, which root alone can read.
        cloud_config_allow_secrets: true
        # The image brings them, as an image of CoreOS did.
        cloud_config_packages: []
        # where a disk has them
        cloud_config_folder: "{{ cloud_config_directory }}/{{ inventory_hostname }}/var/lib/cloud/seed/nocloud"
verifier:
  options:
    hosts: ansible://firstboot
scenario:
  test_sequence:
    - destroy
    - syntax
    - create
    - prepare
    - converge
    - idempotence
    - side_effect
    - verify tests
    - side_effect unchanged.yml
    - destroy
