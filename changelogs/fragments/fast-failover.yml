---
minor_changes:
  - >-
    PostgreSQL with a synchronous log starts on its standby 2 s after the lease of a machine that no longer answers, instead of 10 s. Other services wait
    as before, and so does PostgreSQL if ``partition_grace`` is set.
bugfixes:
  - PostgreSQL's commits go on if its stream to the standby breaks while etcd has no quorum, as when the database restarts.
