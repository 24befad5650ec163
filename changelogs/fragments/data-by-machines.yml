---
breaking_changes:
  - >-
    Volumes - replicas that name one volume or writable path share it, on one machine, as under docker compose, also after ``scale``.
    For a volume on each replica's own machine write ``max_replicas_per_node: 1`` (``constraints.max_per_machine``), or
    ``{{.Task.Slot}}`` (``%i``) in its name. Add ``:ro`` to a ``./path`` that nothing writes to, so that replicas stay spread.
    Replicas that have their volumes apart already keep them. Replicas of a database, which has a ``dump`` or a database's usual port,
    are refused a shared volume unless it is in ``concurrent_volumes``.
  - >-
    Volumes - a new service that writes to a ``/folder`` in which all machines have files is refused. Write ``constraints.machine_id``,
    or ``:ro``. The system's folders, such as ``/var/log``, are not affected.
  - >-
    Compose - ``create_host_path: false`` is obeyed for a ``/path``, and refused if no machine has it. Create the path, or remove the key.
minor_changes:
  - >-
    Deployments - the plan has a line for each mount that is new or changed, which says whether its files are kept, shared and backed up.
    The modules ``deploy`` and ``scale``, and ``--format=json``, return these as ``mounts``.
bugfixes:
  - >-
    Volumes - a writable folder such as ``/etc/pihole`` is data, unless the machines have it for themselves. For a service that runs
    already, this and the next entry apply from its next update.
  - >-
    Volumes - a service that reads a ``/path`` which only some machines have runs on those.
  - >-
    Volumes - an update no longer empties an anonymous volume or an image's ``VOLUME``, unless the image fills it. Such a replica stops
    first once it has written there; mount a ``tmpfs`` for what may be lost.
  - >-
    Project files - the same files from a checkout with another owner or umask no longer replace containers, once the application has
    had a release of this version.
