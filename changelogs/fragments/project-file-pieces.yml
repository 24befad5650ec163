---
minor_changes:
  - >-
    project files - a deployment sends only those pieces of large files and folders that the cluster lacks. fleetd's memory no longer
    grows with them, and a release reads no file of another application. All paths together may have 60 MB.
  - >-
    project files - an application's history keeps 200 MB of them. Beyond that its oldest releases leave it, and the plan names those.
bugfixes:
  - >-
    project files - they could fill etcd, which then took no write from anybody. A release whose new files do not fit below 40% of
    etcd's quota is refused before anything is sent.
  - >-
    rotate_secrets.yml, revoke.yml - they gave up after ten seconds of encrypting the stored files again, which large project files exceed.
  - >-
    role fleet - with ``fleet_coreos_compat``, a machine that had left the inventory kept its user of etcd.
