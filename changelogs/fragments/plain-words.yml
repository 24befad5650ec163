---
bugfixes:
  - The alarm of a failover says for each volume what it has lost. It spoke for all of them with the words of one.
  - flotilla drain takes the name of a machine that is gone, and its dry run names the services that pause while their data move.
  - After a rollback, flotilla status and the page no longer count a migration as a replica that is down.
