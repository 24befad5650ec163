---
major_changes:
  - service role - an update stops no replica before the new version is healthy, also where there is one replica. Run ``site.yml``
    first; with the fleet of before, units are stopped and started once more.
  - service role - new key ``uses``, by which containers reach other services by name, on whichever machine those are.
  - service role - new key ``secret_environment`` for variables with passwords, as those of compose files.
  - service role - new key ``files`` for passwords and configuration, encrypted in the cluster; the new module fleet_file does
    the same for units that are no containers.
  - service role - proxies serve hosts with HTTPS (``host``, ``tls`` and ``acme``), with certificates of an ACME authority or of
    your own.
minor_changes:
  - service role - a change of ``service_proxies`` reloads HAProxy instead of restarting it.
  - service role - ``announce`` takes several ports, and publishes those that are not in ``ports``; new key
    ``health.start_period``.
  - fleetd changes where a unit may run without restarting it, and knows ``UpdateBy=reload`` in ``[X-Fleet]``.
  - fleetctl - new command ``list-files``.
  - service role - a replica that leaves a drained machine is healthy on another one before it stops, unless it writes to a volume. Units
    of your own do the same with ``StartFirst=true`` in ``[X-Fleet]``.
bugfixes:
  - service role - a port on which another deployment's proxy listens is refused. HAProxy took it without an error, and requests got to either.
  - service role, compose.yml - a container that somebody else has made is never removed when a service needs its name, and the play says
    so before it changes anything. It was killed and removed with its data until now.
  - service role - a host that cannot get a package that services need ends the play before anything is deployed.
  - site.yml - members of etcd that cannot reach each other, as behind a firewall, end the first run with the reason.
  - role service - numbers and truth values in quotes, and ``restart`` with an unquoted ``no``, mean what they say. Values of a wrong type are refused
    with their key.
