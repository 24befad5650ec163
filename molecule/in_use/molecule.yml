---
# A host that somebody has used for years becomes a cluster, and what it was again: docker with containers and its own
# settings, a proxy for all services, /tmp without programs, a firewall, and a repository that is no more.
platforms:
  - {name: mu-01, packages: cached}
provisioner:
  inventory:
    group_vars:
      all:
        # built by make pinned-etcd
        etcd_source: release
        etcd_release_url: ${MOLECULE_PROJECT_DIRECTORY}/tests/output/etcd.tar.gz
        etcd_release_sha256: "{{ lookup('ansible.builtin.file', '${MOLECULE_PROJECT_DIRECTORY}/tests/output/etcd.tar.gz.sha256') }}"
        # the lists of packages are too old, so that the dead repository is asked
        bootstrap_apt_cache_valid: 0
        # reset.yml wants to be sure
        reset_confirm: flotilla
ansible:
  playbooks:
    converge: ../../playbooks/site.yml
    side_effect: ../../playbooks/reset.yml
scenario:
  test_sequence:
    - destroy
    - syntax
    - create
    - prepare
    # a host that is in no cluster yet has nothing to lose
    - side_effect
    - converge
    - idempotence
    - verify tests
    - side_effect
    # nor one that has left it
    - side_effect
    - verify after
    - destroy
