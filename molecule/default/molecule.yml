---
# A cluster of three fresh hosts: made by site.yml as a user with sudo, inspected (tests/), used (road/), removed.
platforms:
  - {name: mol-01, packages: cached}
  - {name: mol-02, packages: cached}
  - {name: mol-03, packages: cached}
provisioner:
  inventory:
    group_vars:
      all:
        fleet_notify_command: logger --tag notified
        service_monitor: 1
        # The key is of no worth, but it is encrypted like one that is.
        pki_ca_passphrase: not a secret
scenario:
  test_sequence:
    - destroy
    - syntax
    - create
    - prepare
    - check
    - verify fresh
    - converge
    - idempotence
    - verify tests
    - verify road
    - destroy
