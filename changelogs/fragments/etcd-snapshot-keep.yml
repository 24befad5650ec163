---
minor_changes:
  - etcd_snapshot - ``keep`` and ``keep_patterns`` remove the oldest snapshots beside the one that was saved or verified.
bugfixes:
  - playbook etcd_backup.yml - never removes the snapshot that it has just saved. It did with ``etcd_backup_keep=0``, and when
    older files had later times.
