---
minor_changes:
  - playbook site - shows only the steps that are due, prints a line every 20 seconds during long tasks, and ends with a summary and the next step.
  - >-
    playbook site - has the tags ``bootstrap``, ``pki``, ``etcd``, ``docker``, ``fleet`` and ``firewall``. The preflight always runs, and
    refuses a selection that cannot work.
  - roles - each README lists the files, units and ports that the role owns.
