---
breaking_changes:
  - >-
    Volumes - while ``site.yml`` upgrades a cluster to this version, standby copies, moves and failovers need the same version on the
    leader and on their machines. Copies and failovers go on by themselves when the run has ended; repeat a move that it has ended.
bugfixes:
  - >-
    Volumes - ``scale``, ``rollback`` and new secrets are refused while a volume of the application moves, as a deployment is.
  - >-
    Volumes - a move no longer begins together with a release, a restore, or a backup that stops the services, if both were asked for
    at the same moment.
