---
galaxy_info:
  author: flotilla.cluster contributors
  description: The fleet daemon and its client
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [noble]
dependencies: []
