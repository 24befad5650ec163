---
breaking_changes:
  - >-
    The protocol is 6. ``site.yml`` upgrades a cluster of 5.0.0 without restarting a container. Afterwards it refuses the commands and git
    jobs of 5.0.0, so upgrade ``flotilla`` wherever you have it, and run ``from_git.yml`` for each repository.
  - >-
    restore - the module reads a ``time`` without a zone in the zone of the controller, as the command does, and no longer in that of the
    task's host. Add the zone, as in ``2026-12-20T10:00:00+01:00``.
