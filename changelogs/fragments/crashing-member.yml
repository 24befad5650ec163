---
bugfixes:
  - site.yml - the preflight no longer takes a member of etcd that keeps crashing for a closed port, which stopped the play that would mend it.
