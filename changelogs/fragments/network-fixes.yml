security_fixes:
  - network - traffic to a service with ``network_mode`` ``host`` goes through the encrypted tunnels. The service has to listen at 0.0.0.0.
bugfixes:
  - network - open connections are no longer reset while a tunnel restarts.
  - network - an ``internal`` service reaches a service with ``network_mode`` ``host`` that it ``uses``.
  - network - ``reset.yml`` no longer leaves the socket of the network service behind.
  - service - the update of a service without published ports and health check waits until the new version listens where the old one did.
  - compose - a port with ``mode`` ``host`` is no longer refused because a program has it on a machine where the service does not run.
