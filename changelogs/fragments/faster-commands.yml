---
minor_changes:
  - flotilla, fleetctl - commands share one ssh login for up to five minutes, unless ssh has a ``ControlPath``, a proxy or forwarded ports.
    ``--ssh-options='-o ControlPath=none'`` switches that off.
  - flotilla - on Linux, docker compose is started only if its files or the environment have changed. Its answers are kept in memory, never on a disk.
  - flotilla up - machines with docker start no process to tell which images they have, and most start none for the preflight.
