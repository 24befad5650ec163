---
minor_changes:
  - >-
    Keys of a compose file that have no effect get a warning, such as ``restart_policy.max_attempts`` and the labels of volumes. Keys that
    a machine's engine would ignore are refused before the release.
bugfixes:
  - A health check keeps its exact timing, and takes what it leaves out from the image, also with podman.
  - The engine shows published ports as exposed, and a service that runs once has docker compose's container name.
  - A volume with a name of one letter keeps its ``name`` and options.
  - Any of the services that share data may have ``constraints.machine_id``.
  - >-
    ``flotilla ls`` counts stopped and exited replicas as down.
  - The error for a volume that several machines have no longer advises removing one of them.
