---
major_changes:
  - >-
    ``flotilla`` has ``up SERVICE``, ``--env-file``, ``--profile``, ``build``, ``config``, ``cp``, ``port``,
    ``port-forward``, ``stats``, ``status``, ``drain``, ``notify`` and ``web``. Logs, ``exec``, ``run``, copies and
    builds go through the API, and need no shell on a machine.
  - The cluster keeps the secrets of applications (``flotilla secret``, module ``application_secret``).
  - A release that answers clearly more requests with a status from 500 is rolled back.
minor_changes:
  - Logs and history mask the values of secrets, and ``secret set --previous`` brings back one that was replaced.
  - New modules ``rollback``, ``scale`` and ``restart``.
  - Jobs have a ``time_limit``. A run that never began is made up once, and one that fails or is cut is a notice.
  - Members of etcd send an alarm when the quorum is lost, and ``fleet_heartbeat_url`` reveals a dead cluster.
breaking_changes:
  - A viewer may read the logs of applications.
  - >-
    ``flotilla rollback`` asks about migrations, and takes ``--yes`` in place of ``--force``.
