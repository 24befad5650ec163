---
security_fixes:
  - playbook etcd_backup.yml - a relative ``etcd_backup_fetch_to`` put the snapshot, which holds secrets, into the folder ``playbooks`` of the
    installed collection. Remove any that are there. It now begins where the command is called, as does ``etcd_restore_snapshot``.
bugfixes:
  - etcd_member - promotes a learner with authentication on when the leader is none of the endpoints, as when ``etcd_scale.yml`` replaces
    the leader.
  - playbooks etcd_scale.yml, etcd_replace.yml and etcd_recover.yml - with ``firewall_enabled`` they let a new host in before it joins.
  - playbook etcd_scale.yml - a refusal also tells of names in ``etcd_scale_remove`` that are no members.
  - playbook etcd_restore.yml - ``--check`` verifies the snapshot and says what would be done. It failed on a good snapshot.
  - playbooks revoke.yml and rotate_certs.yml - refuse to run without the cluster's CAs, before they write anything.
minor_changes:
  - playbook etcd_backup.yml - says where the snapshot is.
