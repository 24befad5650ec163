---
bugfixes:
  - >-
    service role - in a playbook that first creates the cluster, the role records its packages for machines that join
    later in the first run, and the second run changes nothing.
