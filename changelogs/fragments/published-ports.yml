---
major_changes:
  - >-
    network - the kernel of every machine forwards published TCP ports, UDP ports and ranges, and the service sees the
    client's address. IPv6 clients appear from ``192.88.99.6``. ``listen`` has ``mode=udp``, ``target`` and ``count``.
  - >-
    network - a service with one replica calls from the address that its name resolves to. ``endpoint_mode=dnsrr`` gives
    that to several.
breaking_changes:
  - network - a UDP port of a compose file is published on all machines, and the host's firewall has to allow it.
  - network - an application publishes at most 1,024 ports.
  - network - a TCP port of a service no longer leads to units that are announced under the service's name.
bugfixes:
  - network - a connection is reset when the machine at its other end has died, also if its client only waits.
  - network - a client that has closed its sending side gets an answer that takes more than a minute.
  - network - a machine that returns gets no connections for the containers of its last boot.
  - network - a route in another routing table, as Tailscale has them, no longer takes the containers' addresses.
  - compose - a port at ``0.0.0.0`` is closed for IPv6, and one at ``[::]`` for IPv4. A file may have both.
  - flotilla - it brings ``cryptography`` along, without which it refused routes with their own certificates.
