---
ancestor: null
releases:
  5.0.0:
    changes:
      release_summary: 'The first release. ``site.yml`` turns Debian machines into
        a cluster of etcd, fleet and docker or podman. ``flotilla`` deploys compose
        files to it, with rolling updates, HTTPS, secrets, standby copies, backups,
        access keys and alarms. ``fleetctl``, unit files, discovery tokens and cloud-configs
        work as they did on CoreOS. Begin with ``docs/guide.md``.'
    release_date: '2027-01-04'
