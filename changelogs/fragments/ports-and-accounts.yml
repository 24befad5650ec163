---
bugfixes:
  - routes - a request that a service answers with 502 reaches it once, and not four times.
  - routes - HAProxy 3 no longer warns of a final action for each redirect and maintenance page.
  - ports - a container in another network of docker before 28 gets the answers of a replica on its own machine.
  - network - VLAN tags, IP options and false claims to the gateway are also dropped between two containers that have both just started.
  - certificates - a cluster has one account at each CA. Each proxy made a new one after every move or reboot, of which Let's Encrypt allows few.
  - certificates - one that its CA is about to revoke is renewed early (RFC 9773).
  - certificates - the example for Hetzner uses its current API, which needs ``lego_url`` and ``HETZNER_API_TOKEN``.
breaking_changes:
  - >-
    ports - the host's firewall also decides for ports with ``mode: host``, those of global services and of ``service_list``, and those that docker
    chooses. Open them as for any program, and not in ``DOCKER-USER``; ``up`` tries those with a fixed number and prints the command. A port that is
    deployed already stays open past the firewall, with a warning.
  - >-
    routes - a service with ``network_mode: host`` that has a route with ``allow`` or ``basic_auth`` answers at that route's target port only to the
    machines and their containers, from the upgrade on. Have other clients use the route, or give them an entry of ``listen``.
