---
breaking_changes:
  - >-
    fleetctl - the commands that only the cluster's own units ran (``acme``, ``floating``, ``from-git``, and those actions of ``volumes``
    that save and restore) have moved to ``/usr/lib/flotilla/node``. ``announce``, ``follow`` and ``volumes list|prune|release|forget`` stay.
minor_changes:
  - >-
    flotilla - at the end of a release's watch, the health of replicas comes from the supervisors of their machines. If one stays silent for
    30 seconds, the release is rolled back.
