---
breaking_changes:
  - >-
    fleet_machine - a drain moves volumes by default, as ``flotilla drain`` and ``drain.yml`` do. Where a play drains a machine only
    to reboot it, add ``move_volumes: false``.
  - >-
    API - ``POST /machines/ID/drain`` moves volumes unless it has ``?volumes=keep``. Upgrade the command and the collection with the
    cluster, as ``--keep-volumes`` and ``reboot.yml`` of 5.0.0 do not send that.
  - >-
    compose files - an ``include`` from git or a registry is refused, as its secrets and keys cannot be checked. Put a copy of the file
    into the project, and include that.
security_fixes:
  - >-
    compose files - a tab, UTF-16, several documents or an anchor that is defined twice no longer hides the application's name, for which
    a secret was replaced by the file's default. Files that ``include`` and ``extends`` name with a variable are checked like all others.
    A file that cannot be read is refused, with its line.
bugfixes:
  - >-
    flotilla web - Drain moves a service with its volumes, in place of stopping it.
  - >-
    supervisor - the containers' network is made again after ``docker network prune`` or ``docker system prune``, so a failover to that
    machine works. A machine on which it cannot be made has the fault ``engine``, and is no standby.
