---
bugfixes:
  - >-
    ``flotilla restore``, ``start``, ``restart``, ``volume move``, ``volume cp``, a drain, their modules and ``disaster_recovery.yml`` end by
    trying the application's addresses, and fail if one that has answered before does not within a minute.
  - >-
    Replicas are refused a volume that holds the files of a database, also if the service has no ``dump`` and no usual port. If sharing it is
    safe, list it in ``concurrent_volumes``.
  - A renamed volume is refused also after the application was removed by empty lists.
  - The applications that a deployer with a pattern such as ``pr-*`` removes no longer push out the histories of others.
  - A drain says when it waits for a backup, and that time does not count towards ``drain_timeout``.
  - The refusal of a standby for volumes on two machines names the standby as its cause.
  - '``fleetctl status`` masks the secrets that a health check or a program has printed.'
minor_changes:
  - >-
    ``flotilla secret rm`` asks as for any other loss, and takes ``--accept-loss secret:NAME``. ``--yes`` and the module's ``absent`` work as
    before; a request to the API has to accept the loss.
