---
minor_changes:
  - >-
    Backups - each backup holds the release and the application's secrets, under the repository's password. On a new cluster
    ``flotilla restore`` and ``flotilla up`` need only the project's folder and what opens the repository.
bugfixes:
  - >-
    restore - The password of a database goes back with its data, and the services start with it. No other secret gets an older value.
    The plan names both kinds, and ``secret set --previous`` gives the other value.
  - >-
    restore - With two clusters that share a ``target``, it could take the other one's backup. A backup now records its cluster.
  - >-
    restore - When a machine and its standby's machine are lost together, it goes on once you have switched both off and drained them.
