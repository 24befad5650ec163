---
breaking_changes:
  - >-
    Jobs - a new ``schedule`` without a time zone is refused if the machines have different zones. Write one, as in
    ``03:30 Europe/Berlin``. A job that is deployed already gets the zone of its machine.
  - >-
    Services - a single replica that writes to a volume of NFS, CIFS or another driver is fenced from the next ``up`` on, so it also stops
    while etcd has no quorum. If two containers may write there at once, as for uploads, list the volume in ``concurrent_volumes``.
  - >-
    Compose files - the numbers of ``restart: on-failure:3`` and ``restart_policy.max_attempts`` are obeyed, counted over all machines, and
    so is ``window``, which is a day by default. To restart for ever as before, remove the number.
minor_changes:
  - >-
    Jobs - a release records the machines' time zone for a ``schedule`` that names none, and the plan prints the next run.
bugfixes:
  - >-
    Jobs - a machine that is cut off stops a job or migration that could run on another one, so two runs never overlap. A lost quorum stops
    such a run too.
  - >-
    Jobs - a migration that was cut, or whose machine was lost, is not begun again. The release fails and says so.
  - >-
    Jobs - a job or backup at a time such as 02:30 runs once on both days on which the clock changes.
  - >-
    Services - ``flotilla start`` starts a replica that has failed on another machine, and ``up`` a global migration that has failed.
  - >-
    Services - a global service or migration that has ended does not run again after a drain of its machine.
  - >-
    Services - a replica with ``restart: "no"`` that fails with a fault of its machine is started again, elsewhere or when the fault is over.
  - >-
    Releases - ``scale``, a new secret, a rollback and ``up`` of other services no longer run a failed migration again, or a replica that has
    failed with ``restart: "no"`` or has no retry left, and do not fail because it is down.
  - >-
    Services - a fenced replica that exits with 0 while etcd has no quorum does not run again when etcd is back.
