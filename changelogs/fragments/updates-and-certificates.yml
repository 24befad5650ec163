---
minor_changes:
  - fleet_file - option ``remove`` removes single files, also from a group that a unit names.
bugfixes:
  - docker - old images are removed where services are only updated, too, and so are those that role service has built or pulled.
  - fleet - ``unattended-upgrades`` leaves etcd alone without a turn, and while another member does not answer.
  - service - an update that had to stop the old version and failed is not tried again until the next deployment.
  - service - another ACME authority, or ``tls=true`` in place of a certificate of your own, gets new certificates at once.
  - service - a deployment that fails replaces no certificate by one of your own, and a host that leaves ``listen`` loses its key.
  - fleet - a machine reboots in its window also when the certificate has ended with which its fleetd was started.
  - fleet - certificates that last a day or two are no notice while they are renewed in time.
  - service - neither a restart of fleetd nor an update that exceeds ``start_timeout`` has the old version stopped for another try.
