---
bugfixes:
  - backups - a restore is refused while another service or job may write to any volume that it replaces.
  - backups - a restore leaves a volume alone that the backup does not have.
  - backups - the time that is listed for a backup selects that backup.
  - fleetd - a fence also ends a running scheduled job and stops its timer, and does not wait for a stop or an update in progress.
  - applications - dependants stop first in ``flotilla stop`` and ``down``, and on a machine that shuts down, is drained or moves a volume. ``flotilla start``
    starts them last.
  - releases - the error of an earlier version no longer fails the release that mends it.
  - fleetctl - ``restart`` judges the state after the restart, unless it goes over ssh.
  - jobs - a drain or a release lets a running job or migration finish for up to three minutes, and a run that was cut is a notice.
