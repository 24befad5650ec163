---
# A cluster of three that each example of examples/services is deployed to, by tests/: looked at, hurt, and removed again.
platforms:
  - name: app-01
  - name: app-02
  - name: app-03
provisioner:
  inventory:
    group_vars:
      all:
        # built by make pinned-etcd
        etcd_source: release
        etcd_release_url: ${MOLECULE_PROJECT_DIRECTORY}/tests/output/etcd.tar.gz
        etcd_release_sha256: "{{ lookup('ansible.builtin.file', '${MOLECULE_PROJECT_DIRECTORY}/tests/output/etcd.tar.gz.sha256') }}"
        service_monitor: 1
        # The key is of no worth, but it is encrypted like one that is.
        pki_ca_passphrase: not a secret
ansible:
  playbooks:
    converge: ../../playbooks/site.yml
scenario:
  test_sequence:
    - destroy
    - create
    - converge
    - verify
    - destroy
