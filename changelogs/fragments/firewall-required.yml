---
security_fixes:
  - A compose file with a service that it does not publish is refused while a machine lacks the cluster's firewall, as
    after an upgrade of the collection without ``site.yml``.
