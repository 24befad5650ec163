---
namespace: flotilla
name: cluster
version: 6.0.0
readme: README.md
authors:
  - flotilla.cluster contributors
description: >-
  Turns Linux machines into one cluster: etcd, docker, and fleet, which runs systemd units
  on whichever machine is alive.
license_file: LICENSE
tags:
  - infrastructure
  - linux
  - cluster
  - etcd
  - systemd
  - docker
# Not published yet. The domain .example is reserved, so that nobody takes this for an address that answers.
repository: https://flotilla.example/cluster
documentation: https://flotilla.example/cluster/docs
issues: https://flotilla.example/cluster/issues
# What a user of the collection does not need: everything but docs, examples, meta, playbooks, plugins,
# roles and src. The dot-paths are here because `ansible-galaxy collection build` packs ignored files, too.
build_ignore:
  - .ansible
  - .ansible-lint
  - .ci
  - .collections
  - .config
  - .gitignore
  - "*.hypothesis"
  - "*.mypy_cache"
  - "*.pytest_cache"
  - "*.ruff_cache"
  - .python-version
  - .venv
  - .venv.lock
  - .yamllint
  # what playbooks keep beside an inventory, keys of authorities among it
  - "*.pki"
  - "*.cloud-config"
  - "*.discovery"
  - "*.netboot"
  - inventory.yml
  - site-service.yml
  - "*.tar.gz"
  - Makefile
  - _site
  - ansible.cfg
  - dist
  - changelogs/.plugin-cache.yaml
  - changelogs/fragments
  - findings
  - inventories
  - molecule
  - pyproject.toml
  - requirements
  - tests
  - tools
  - vagrant/.vagrant
  - vagrant/boxes
  - vagrant/config.rb
  - vagrant/log
  - vagrant/seeds
  - vagrant/user-data
