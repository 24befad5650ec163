---
minor_changes:
  - >-
    Standby - services with a standby run on while etcd has no quorum, as long as the standby's machine promises not to take over.
breaking_changes:
  - >-
    Standby - if a machine and its standby machine are lost together, ``restore`` and ``volume rm`` are refused, as the two may be running
    on by themselves. Bring one of them back, or switch both off and drain them, as the refusal says.
bugfixes:
  - >-
    fleet - a fleetd that is restarted while etcd does not answer stops its ``OnPartition=stop`` units when the machine's lease ends.
  - >-
    fleet - a unit with ``OnPartition=stop`` on a machine that is cut off no longer waits for the stop of units that are ordered after it,
    which could take until it ran on another machine too.
