---
minor_changes:
  - A drained machine goes on serving published ports, as its proxy is no unit of fleet any more.
bugfixes:
  - service - a replica with ``restart=on-failure`` that was killed, as for lack of memory, stayed down and was shown as active. Compose
    services without ports and without ``restart`` were among these.
  - status.yml failed for every machine with podman.
