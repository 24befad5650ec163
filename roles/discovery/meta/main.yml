---
galaxy_info:
  author: flotilla.cluster contributors
  description: A private discovery service, by which the members of new etcd clusters find each other
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [noble]
  galaxy_tags: [etcd, discovery]
dependencies: []
