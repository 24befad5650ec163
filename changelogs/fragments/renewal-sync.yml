---
bugfixes:
  - role pki - a certificate that a machine has renewed survives a loss of power right afterwards.
