---
breaking_changes:
  - >-
    fleetctl - the commands that only the cluster's own units ran (``acme``, ``floating``, ``from-git``, and those actions of ``volumes``
    that save and restore) have moved to ``/usr/lib/flotilla/node``. ``announce``, ``follow`` and ``volumes list|prune|release|forget`` stay.
