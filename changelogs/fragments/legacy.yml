---
removed_features:
  - service - proxies have no ``template`` and no ``program``, and ``fleetctl follow`` has no ``--unit``. Use ``listen``.
minor_changes:
  - A client and a cluster that do not understand each other refuse before anything changes, and name both versions and the fix.
    So does ``site.yml`` on a cluster that it cannot upgrade.
