---
security_fixes:
  - network - only plain IPv4 and ARP pass between containers. Frames with a VLAN tag, broadcast and multicast reached other applications.
  - network - the resolver takes only plain queries, within a budget for each container.
  - network - the gateway to etcd checks every field, has a budget for each container, and runs without privileges, only where it is needed.
breaking_changes:
  - network - containers no longer reach a cloud's metadata service, unless their service has ``cloud_metadata``.
bugfixes:
  - network - WireGuard's key is in ``/etc/wireguard/flotilla``, where AppArmor lets ``wg`` read it on Ubuntu 25.04 and later.
