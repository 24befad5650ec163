---
galaxy_info:
  author: flotilla.cluster contributors
  description: Machines that boot from the network, install themselves and join a cluster
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [noble]
  galaxy_tags: [netboot, pxe, ipxe, bootstrap]
dependencies: []
