---
release_summary: |
  What 5.0.0 only warned of is now prevented or refused. A PostgreSQL with a ``standby`` loses no commit, and can go back to any second.
  One application cannot fill the disk, the log or etcd for the others. Three commands undo the loss of all machines. ``flotilla init``
  writes the inventory, and ``flotilla status`` says what the death of each machine would cost.

  To upgrade from 5.0.0, which restarts no container and cannot be undone:

  1. Run ``pip install --upgrade ansible-core netaddr``, and install this collection and its ``flotilla``, also in your CI.
  2. Run ``site.yml``, and commit ``.pki``.
  3. Run ``from_git.yml`` for each repository.
  4. Run ``flotilla up`` for each application. Without a restart, that adds its fences, limits of retries and time zones. Until its next release,
     a missing file, list or path, and another project of its name, are not refused as losses.
  5. Run ``flotilla restart`` for each PostgreSQL with a ``standby``, which then streams its log.
  6. Run ``flotilla backup``. Backups of 5.0.0 can be restored, but hold no secrets: on a new cluster you set those yourself.

  The porting guide below lists what else may need a change.
