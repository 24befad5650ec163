---
galaxy_info:
  author: flotilla.cluster contributors
  description: Joins the machines in one private network for containers
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [noble]
  galaxy_tags: [networking, wireguard, nftables]
dependencies: []
