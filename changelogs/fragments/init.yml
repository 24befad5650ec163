---
minor_changes:
  - >-
    ``flotilla init ADDRESS...`` writes what an application's folder lacks: the inventory, ignore rules for its secrets, and
    ``compose.flotilla.yaml`` with a standby and proposals for HTTPS and backups. That file is added to the folder's compose file in every
    deployment, and docker compose does not read it.
  - >-
    ``flotilla`` and ``fleetctl`` find the cluster in ``.pki`` of the current folder or one above. ``--cluster``, ``FLEETCTL_CLUSTER`` and the other
    ways to name one count more.
security_fixes:
  - >-
    A cluster's ``.pki`` folder inside a build context or a mounted project folder is no longer sent along. The next ``up`` replaces the containers
    that had it. If it held keys that were not encrypted, run ``revoke.yml``.
