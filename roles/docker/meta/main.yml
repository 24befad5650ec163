---
galaxy_info:
  author: flotilla.cluster contributors
  description: Docker from the distribution's packages, configured, running, and proven with a container
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [noble]
  galaxy_tags: [docker, containers]
dependencies: []
