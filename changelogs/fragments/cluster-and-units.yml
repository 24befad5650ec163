---
bugfixes:
  - Secrets - a vault password that was typed at a prompt is asked for again before it encrypts a cluster's first secret.
