---
galaxy_info:
  author: flotilla.cluster contributors
  description: Restricts the ports of etcd and of replicas to the cluster's hosts
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [noble]
  galaxy_tags: [firewall, nftables, security]
dependencies: []
