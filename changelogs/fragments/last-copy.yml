---
minor_changes:
  - service - ``before_move`` runs a command, such as a checkpoint, that shortens the pause of a move.
  - fleet - an application with a standby loses nothing when its machine is shut down by hand, or when docker or podman breaks there.
bugfixes:
  - fleet - a restart of fleetd that took more than five seconds restarted ``single`` replicas and applications with a standby.
  - fleet - when a drain fails to move a volume, its services run on. They stayed down until ``undrain``.
  - fleet - the move of a large volume by snapshots could fail with "Extra data".
  - service - a replica whose volume was removed between a crash and its restart no longer starts empty.
