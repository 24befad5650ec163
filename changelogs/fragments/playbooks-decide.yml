---
minor_changes:
  - refusals begin with "Preflight failed".
  - playbook site.yml - runs fewer tasks on hosts that have their packages.
  - playbook reboot.yml - refuses ``reboot_upgrade`` on a host without apt, and timeouts that are no numbers.
  - playbooks drain.yml and reboot.yml, module fleet_machine - call machines by their host names when they say why a unit has no place.
  - module pki_authority - ``requests_in`` signs what the hosts of a play have registered.
  - module host_service - returns ``follow_up``.
bugfixes:
  - role etcd - no longer fails with ``KeyError`` on ansible-core 2.18 when it runs alone or for rotate_certs.yml.
  - playbook reboot.yml - no longer waits in vain for machines that the inventory knows by a DNS name alone.
  - role pki - ``pki_reissue_before`` counts in site.yml, too.
removed_features:
  - filter cluster_status - it read private variables of status.yml, which makes the same report without it.
  - role bootstrap - ``__flotilla_host`` is gone; ``__flotilla_look.host`` has the same.
