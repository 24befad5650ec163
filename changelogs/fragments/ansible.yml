---
security_fixes:
  - Tasks on the controller never use sudo, whether ``ansible_become`` comes from the inventory, ``--become`` or ``-e``. They use the
    new connection ``flotilla.cluster.controller``.
  - role etcd - the copy of a snapshot on the controller is private from its first byte, and gets its name only when it is complete.
bugfixes:
  - roles etcd and service - with ansible-core 2.21, tasks for the hosts that follow a local host no longer run on the controller.
  - playbooks - fail if their groups have no host, are misspelt, or are left out by ``--limit``, instead of exiting with 0.
  - playbooks - work with any configured strategy. Roles that plan for all hosts refuse ``free`` and ``host_pinned`` in words.
  - playbooks etcd_restore and etcd_recover - wait until each machine is back in the fleet.
  - playbook reset - removes the services of roles discovery and netboot, leaves no copy of fleet's secrets, and no longer takes the
    fleet of a first boot for somebody else's.
  - role service - refuses to remove units when ``service_list``, ``service_proxies`` or ``service_compose`` is misspelt.
  - fleet_file, fleet_machine_info, fleet_unit_info - accept ``timeout``, so that ``module_defaults`` can set it for the whole group.
  - etcd_kv_info - returns ``lease`` with ``keys_only`` on etcd 3.7, too.
  - etcd modules - name a server certificate without clientAuth as the cause when etcd answers "broken pipe".
