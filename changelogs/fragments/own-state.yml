---
minor_changes:
  - >-
    etcd role - each member saves a snapshot daily, and keeps seven. ``site.yml``, the role and ``etcd_backup.yml`` fetch a copy to the folder
    ``snapshots`` in ``pki_directory``, which git ignores. ``etcd_backup_fetch_to`` names another folder, or with ``""`` none.
  - status.yml - tells the age of the newest snapshot of etcd on the controller, and of a daily one that has failed.
  - flotilla restore - on a new cluster it asks for the variables of ``backup``, and keeps them as secrets. Three commands undo a total loss.
bugfixes:
  - disaster_recovery.yml - a second run restored etcd and the backups again, over what services had written. It now goes on with what is still lost.
security_fixes:
  - >-
    A restore of etcd brought back removed access keys. Machines now remember the keys that are removed from this version on, and remove them
    again. ``disaster_recovery.yml``, whose machines are new, ends all keys: make them anew.
breaking_changes:
  - >-
    etcd_restore.yml - if units would stop or go back to an older version, it names them and changes nothing. Add ``-e fleet_accept_registry=true``
    to restore as before.
