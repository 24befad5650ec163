---
bugfixes:
  - role pki - a certificate that a machine has renewed survives a loss of power right afterwards.
  - role pki - a run with authorities of its own, as in ``examples/services/registry.yml``, no longer takes the host's renewal
    away from the cluster's certificates. Run ``site.yml`` once where that has happened.
