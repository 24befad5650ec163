---
bugfixes:
  - alarms - a machine that has announced no shutdown is reported within a minute. Only an announced one gets ten.
  - alarms - a message waits in an outbox on the machine's disk until ``fleet_notify_command`` has taken it. None is lost to a full etcd, a
    lost quorum, a change of leader, a long text or a list of more than 100 notices.
  - alarms - a full etcd is an alarm. The heartbeat pauses while etcd takes no writes, or a message has waited for ten minutes.
  - alarms - ``site.yml``, ``flotilla status`` and an ``up`` that adds a backup or a standby say when nobody would be told of a failure.
  - alarms - a restart of fleetd no longer sends the warning about an unhealthy container or a waiting reboot as over and new, and
    waits at most ten seconds for ``fleet_notify_command``.
  - status - a machine that was installed anew, with its name and address, is listed once.
  - logs - a line of over 16 KiB, which docker stores in pieces, is one line.
security_fixes:
  - secrets - what a health check prints of a secret is masked before a replica's state is stored in etcd.
  - logs - a viewer's ``--grep`` searches the masked lines, with a regular expression of Python. It searched the journal, and so gave
    secrets away.
