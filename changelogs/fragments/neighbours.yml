---
minor_changes:
  - >-
    network - a service that uses up a machine's disk, inodes, memory or processes is killed, named in a notice, and not moved to the next machine.
    The supervisor keeps 256 MiB of the engine's disk and of that of ``/var/lib/flotilla`` in a folder ``flotilla-reserve``, and frees it for etcd.
  - >-
    network - each service has a budget in the journal, so that a flood erases no other logs. For that, new containers under docker log to a rotated
    ``json-file``, which the supervisor copies. A container from before the upgrade has no budget until it is replaced.
  - network - the kernel spares the proxy when memory runs out, from the proxy's next start on.
  - network - a notice names an application whose writes to etcd are refused.
  - fleet - disks are judged every minute, with their inodes and their trend, also those of the pool and of another ``data-root``.
  - fleet - a table of connections that is 80 % full is a notice.
