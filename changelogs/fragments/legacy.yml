---
removed_features:
  - service - proxies have no ``template`` and no ``program``, and ``fleetctl follow`` has no ``--unit``. Use ``listen``.
