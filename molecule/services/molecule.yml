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
        service_monitor: 1
        # The key is of no worth, but it is encrypted like one that is.
        pki_ca_passphrase: not a secret
ansible:
  playbooks:
    converge: ../../playbooks/site.yml
scenario:
  test_sequence:
    - destroy
    - syntax
    - create
    - converge
    - verify
    - destroy
