---
security_fixes:
  - service role - backups and restores follow no symbolic link that a container has put into its volumes. Before, a link in place of
    a copy of ``backup.copies`` had a folder of the machine backed up, and restored into the container.
bugfixes:
  - service role - a replica whose final backup fails stays on its machine with its data. Drains, reboots, rebalancing and deployments
    fail with the reason. Before, it moved and restored an older backup. ``fleetctl volumes release`` gives up such data.
  - service role - the cluster remembers each replica's newest backup. A replica waits while its repository is empty or has only older
    backups, until ``fleetctl volumes forget``. Run ``site.yml`` before the next deployment.
  - service role - a replica that has started empty does not prune the backups of its earlier data, and a notice says so.
    ``fleetctl volumes prune`` removes them.
  - service role - backups succeed when files are deleted meanwhile, and on append-only targets (``keep`` may be 0). They fail when the
    target stalls, or when a copy is empty.
  - service role - a deployment is refused when its new ``backup`` settings cannot open or write to the repositories, as after a change
    of the password.
  - playbook volume_restore.yml - waits until the restored data are saved as the newest backup, and fails if they are not.
