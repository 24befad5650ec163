---
# The scenario "default" on three hosts like Flatcar: /usr is read-only, and they have neither apt nor Python.
platforms:
  - {name: imm-01, packages: immutable}
  - {name: imm-02, packages: immutable}
  - {name: imm-03, packages: immutable}
provisioner:
  inventory:
    group_vars:
      all:
        bootstrap_bundle: ${MOLECULE_PROJECT_DIRECTORY}/dist
        fleet_notify_command: logger --tag notified
        service_monitor: 1
        pki_ca_passphrase: not a secret
ansible:
  playbooks:
    converge: ../../playbooks/site.yml
verifier:
  options:
    m: not any_system # tests/immutable has updates, backups and moves with the bundle's programs
scenario:
  test_sequence:
    - destroy
    - create
    - prepare
    - converge
    - check # it needs the Python of the bundle
    - idempotence
    - verify tests # links to those of default: Molecule takes folders only, and skips files in silence
    - verify ../default/road
    - destroy
