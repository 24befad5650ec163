---
galaxy_info:
  author: flotilla.cluster contributors
  description: What machines read at their first boot
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [noble]
dependencies: []
