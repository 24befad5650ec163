---
security_fixes:
  - Tasks on the controller never use sudo, whether ``ansible_become`` comes from the inventory, ``--become`` or ``-e``. They use the
    new connection ``flotilla.cluster.controller``.
  - role etcd - the copy of a snapshot on the controller is private from its first byte, and gets its name only when it is complete.
bugfixes:
  - roles etcd and service - with ansible-core 2.21, tasks for the hosts that follow a local host no longer run on the controller.
