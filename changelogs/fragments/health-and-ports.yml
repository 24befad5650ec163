---
minor_changes:
  - fleetd - a replica whose container stays unhealthy, and so gets no requests, is a notice.
  - firewall role - the ports that the engine chooses for containers are for the cluster's hosts, too (``firewall_container_ports``).
  - service role - warns that others can reach services of a compose file that have no ``ports``, unless ``firewall_enabled`` is set.
bugfixes:
  - service role - health checks of compose files have docker's 30 seconds as their ``interval`` and ``timeout``, not 5. The next
    deployment updates services that give neither.
  - docker role - a health check that takes longer than its timeout no longer lets a deployment pass.
