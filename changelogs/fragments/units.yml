---
breaking_changes:
  - >-
    fleetctl, module fleet_machine, drain.yml, undrain.yml - a drain, its end and a change of metadata fail if a unit is down afterwards.
    ``allow_downtime`` of the module accepts that. reboot.yml fails if a unit does not come back, and undrains a machine that it cannot drain.
  - fleetctl - ``destroy`` and the commands for global units wait until they are done, unless ``--no-block`` is given.
  - fleetctl - ``stop`` and ``unload`` of a misspelt name, and ``submit --replace`` of a launched unit, exit with 1.
  - module fleet_unit - fails if a launched unit has no machine, also on a second run and for a global unit, unless ``allow_downtime`` is set.
minor_changes:
  - fleetctl - in all commands ``web`` names ``web.service``, else ``web.container``, else all replicas of ``web@``.
  - fleetctl - ``exec`` takes ``-i``, ``-t``, ``-T``, ``-u``, ``-w`` and ``-e``; ``journal`` takes ``--since``, ``--until``, ``--tail`` and ``-o``.
  - fleetd - a machine that does not finish installing, starting, updating, stopping or removing a unit is a notice after ten minutes.
bugfixes:
  - fleetd - a unit no longer waits forever when systemd merges its job with another one, or the end of the job is not signalled.
  - fleetd - a stop that another job cancels is repeated, and no longer taken for done.
