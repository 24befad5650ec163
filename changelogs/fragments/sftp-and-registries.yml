---
minor_changes:
  - >-
    Backups - an ``sftp:`` target takes ``ssh_key`` and ``host_key``, which all machines get, so backups go on after a move and ``restore`` works
    on a new cluster. A target without them uses root's own setup of ssh, as before.
breaking_changes:
  - >-
    Access - a deployer needs ``flotilla access grant APP image=REPOSITORY`` to run or build from a repository that only other applications run,
    if its registry gives it only with the machines' login. An application keeps the repositories of its releases.
bugfixes:
  - Images - ``up`` and ``pull`` pull for the ``platform`` of a service, and a failed pull names ``docker_registries`` for a login or a rate limit.
  - Images - with podman, a pull pins the digest of the index, which machines of every architecture can run.
