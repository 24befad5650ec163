---
bugfixes:
  - role service - a backup that is restarted waits for its ``before``, which went on in the container beside the next one.
  - role service - a new version that ``start_timeout`` has ended no longer runs on beside the next container.
  - role service - a replica that has started with old data, as its repository was away, no longer saves them as the newest backup.
  - role service - a removed volume is restored also when the replica's other volumes are still there.
  - role fleet - units that depend on the service of a Quadlet (``After=db.service``, timers) run on its machine.
  - role fleet - Quadlets that go together find the machine whose podman is new enough for all of them.
  - role fleet - a Quadlet that needs a folder beside its file is refused before the old version stops.
  - fleetctl - reads Quadlets in folders below and drop-ins of instances. ``destroy`` of a folder keeps parts that others name.
  - fleetctl - ``web@2`` is no longer short for ``web@20``.
  - playbook from_git.yml - a version is taken back after a push by force, too. A play that matches no host fails.
  - playbook reset.yml - stops Quadlets that a dead fleetd has left.
  - role fleet - a Quadlet that has run to its end no longer keeps its group from moving. Timers wait for their service.
  - fleetctl - ``start`` waits for containers that a changed part restarts, and ``exec`` finds the container of a ``.kube``.
  - role fleet - a unit whose removal a crash of fleetd has cut off is removed. It stayed on its machine, and started nowhere else.
minor_changes:
  - fleetctl - ``start`` of a folder only loads a unit without ``[Install]`` that a timer, path or socket of it starts.
  - fleetctl - ``drain`` and the page name volumes that have no backup.
