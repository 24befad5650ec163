---
minor_changes:
  - routes - HTTP requests wait, for up to 120 seconds, while the only replica of their service is updated, restarted or moved, and no
    longer get 503. A service that is stopped or has crashed still fails at once.
  - replicas - one that is to stop first finishes the HTTP requests of its routes on all machines, for up to ``drain_timeout`` seconds (30 by
    default), and then gets its stop signal and its whole grace.
bugfixes:
  - compose - a replica without a health check is up only when it listens at the port of its route, and not after one second. Such a
    service gets new containers at its next deployment.
  - replicas - after a failed update, an old container that was stopped for it gets connections only when it is up again.
  - routes - requests also wait for a service that listens in another one's network, as behind a VPN client.
