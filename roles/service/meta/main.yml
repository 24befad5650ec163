---
galaxy_info:
  author: flotilla.cluster contributors
  description: Services made of containers, replicated over the machines of a fleet, updated one by one and rolled back
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [noble]
  galaxy_tags: [docker, containers, clustering, deployment]
dependencies: []
