---
galaxy_info:
  author: flotilla.cluster contributors
  description: Checks hosts before anything is changed, and installs what every role needs
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [noble]
  galaxy_tags: [cluster, preflight]
dependencies: []
