---
galaxy_info:
  author: flotilla.cluster contributors
  description: An etcd cluster with mutual TLS
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [noble]
dependencies: []
