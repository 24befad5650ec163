---
breaking_changes:
  - >-
    Deployments and rollbacks - one that would end a ``backup``, ``standby`` or ``dump``, shorten ``backup.keep``, or serve a route without
    its ``allow``, ``basic_auth``, loopback address or ``tls`` is refused. Answer the question at a terminal, or give the name from the
    refusal to ``--accept-loss``, to ``accept_losses`` of the modules, or to ``service_accept_losses`` of the role and the git job.
    ``rollback --yes`` accepts none.
  - >-
    Deployments - one that removes a service with data, or that leaves out a compose file and so removes services or routes, is refused.
    Add the file, or write ``--remove-orphans`` for services and ``--accept-loss route:NAME`` for routes.
  - >-
    Deployments - one after which a folder with data would start empty is also refused if the mount was dropped, if the service is global,
    and after ``down``; so is a read-only ``./path`` that had files and is missing. Write ``--accept-loss data:NAME`` or ``--new-volumes``.
  - Deployments - another project in a folder of the same name is refused. Give it a name with ``-p`` or ``name``.
  - Deployments - services whose profile is off stay as they run. To remove them, write ``--remove-orphans``.
  - >-
    ``flotilla down`` and ``state: absent`` keep history and certificates for 90 days, so the numbers of releases go on. ``down -v``
    removes them, and also works after a ``down``.
  - >-
    Secrets - after ``down``, changing or removing the password of the backups needs ``--accept-loss protection:backup.password``, or
    ``accept_losses`` of the module ``application_secret``.
minor_changes:
  - Rollbacks - one after ``down`` brings the application back.
  - HTTPS - a CA's certificate for a host name that is no longer served is kept until it expires, so its return asks for no new one.
  - Deployments - the plan, ``--format json`` and the module ``deploy`` list the accepted ``losses``.
  - Rollbacks - one to a renamed volume can be accepted with ``--accept-loss``.
