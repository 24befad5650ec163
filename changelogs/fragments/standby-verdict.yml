---
minor_changes:
  - >-
    standby - fleetd gives each standby one verdict (proved, failed or unknown), which the failover, ``up``, ``volume ls``,
    ``volume_info``, notices and the page read.
  - >-
    status - ``flotilla status``, ``status.yml`` and the page show the same problems, which fleetd finds. ``--format json`` has them as
    ``problems``.
  - >-
    releases - an application with ``standby`` or ``backup`` keeps a snapshot from before a release's migrations for three days. The
    message of a rollback names its ``restore`` command, or says that there is none.
breaking_changes:
  - >-
    drain, restore - a drain that moves volumes, ``restore`` and ``volume cp`` end when the standby is back, and fail if no machine can
    have it. To empty a machine for a short time without that, use ``--keep-volumes`` or ``drain_volumes=false``.
  - >-
    status.yml - it also fails for a standby, backup, job or unattended release that has failed. Mend what it names.
bugfixes:
  - standby - a volume that is emptied no longer overwrites its last full copy, which is kept for three days, with a notice.
  - >-
    standby - a machine whose tunnel has failed gets 45 seconds for a last copy, also past the tunnel with mutual TLS, before its
    application starts from the older one.
  - status - a machine that was drained and reset is no longer reported as gone.
