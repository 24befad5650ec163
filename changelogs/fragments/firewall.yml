---
breaking_changes:
  - firewall role - it is on by default. ``site.yml`` closes etcd and the ports of replicas to hosts outside the cluster, and etcd to
    containers, and says so. List other clients in ``firewall_allowed``; ``firewall_enabled=false`` removes the rules.
  - firewall role - it no longer closes ``fleet_listen``, ``docker_listen``, or ports from 32768 to 60999 that you publish. To keep them
    closed, use ``firewall_ports`` and ``firewall_container_ports``.
  - service role - machines reach each other's replicas at the TCP ports 62100 to 62999, which a firewall of your own must allow between
    them. Running containers keep their ports until they restart.
  - service role - proxies drop a client's ``X-Forwarded-*``, ``Forwarded``, ``X-Real-IP`` and similar headers, over plain HTTP too. List a
    load balancer or CDN in front in ``trusted_proxies``.
security_fixes:
  - service role - what variables fill into ``command``, ``entrypoint``, ``healthcheck``, labels, ``logging.options`` and ``driver_opts``
    of a compose file, and multi-line variables, are no longer in units. Such services are updated once at their next deployment, which
    needs ``site.yml`` first.
  - image_build - a failed build no longer prints its build arguments.
  - firewall role - a neighbour on the same network no longer reaches services through the proxy for names or at a container's own address,
    and the rules no longer depend on the kernel's range of ports or get lost by ``flush ruleset``.
