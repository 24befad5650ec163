---
minor_changes:
  - playbook site.yml - the preflight refuses hosts of a cluster whose CAs are not in ``pki_directory``, and creates nothing there.
  - playbook site.yml - the preflight refuses a Python other than the distribution's that lacks ``cryptography`` or ``requests``.
  - playbook site.yml - warns of a variable that is nearly called as one of the roles', such as ``fleet_metdata``.
  - service role - a port that another program has is refused before anything changes, also in check mode.
  - playbook etcd_scale.yml - ``etcd_scale_remove`` takes names with commas, and warns of one that is not a member.
  - playbooks and roles - most tasks have new names. Check scripts that use ``--start-at-task`` or match the output.
  - fleet - of two equally loaded machines, ``fleetctl rebalance`` relieves the one that has several replicas of one service.
bugfixes:
  - playbook etcd_backup.yml - ``etcd_backup_fetch_to`` failed on a controller without ``requests``, and left old copies.
  - playbook status.yml - the report was one long line in Ansible's default output format.
  - playbooks site.yml and compose.yml - with ansible-core 2.18, warnings of the preflight and about compose files were not shown.
