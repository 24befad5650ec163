---
bugfixes:
  - >-
    A play no longer gives machines new keys or passwords when files below ``.pki`` are missing, damaged, encrypted or from another
    cluster. That locked fleetd out of etcd, or made the secrets of all services unreadable. The preflight names the files and stops.
  - Plays that only report, such as ``status.yml``, and plays that are refused, no longer create secrets on the controller.
security_fixes:
  - >-
    ``revoke.yml`` also replaces the key of files and the passwords of etcd's users ``root``, ``fleet-api`` and ``fleet-engine``, and lists
    the secrets that the machine could read. If you have revoked a machine before, run ``rotate_secrets.yml``.
minor_changes:
  - Files below ``.pki`` may be encrypted with ansible-vault, and stay encrypted when a play changes them.
  - The playbook ``recover_secrets.yml`` rebuilds a lost ``.pki`` from the machines, and keeps units and data.
  - The playbook ``rotate_secrets.yml`` replaces the secrets that machines share, without restarting a unit.
  - "``etcd_restore.yml`` sets the present passwords of etcd's users, which a snapshot may know by earlier ones."
  - "``status.yml`` fails for a host whose firewall is not loaded, and ``reset.yml`` names volumes whose final backup has failed."
breaking_changes:
  - >-
    Role service fails, without a rollback, if a replica still waits for a lost or drained machine at the end. Set
    ``service_allow_downtime`` to get a warning as before.
