---
bugfixes:
  - compose - a replica that was taken over from docker compose keeps its host name after ``down``. RabbitMQ no longer found its data then.
minor_changes:
  - compose - hard links, ACLs and capabilities that the copy of a ``./path`` lacks get a warning.
security_fixes:
  - routes - two applications that were deployed at the same time could open a way around ``allow`` or ``basic_auth``.
  - >-
    compose - a password that is written out in ``command``, ``entrypoint`` or ``healthcheck`` is encrypted if a URL, an option or a variable of
    the service marks it as one. One that is deployed already stays as it is until you change it.
  - alarms - the examples of ``fleet_notify_command`` showed their secret in the list of processes. If you have copied one, take its new form.
breaking_changes:
  - >-
    from_git.yml - ``git://``, ``http://`` and ``ftp://`` are refused without ``git_signers``, and with ``git_token``. Use ``https://`` or ssh, or
    sign your commits. A job that is installed already runs on.
  - >-
    compose - a mounted folder with a cluster's ``.pki`` comes without ``.git``, and without ``inventory.yml``, ``group_vars`` and ``host_vars``
    beside the keys. The next ``up`` replaces its containers. Mount by its own name what a container needs of these.
  - disaster_recovery.yml - the snapshot's access keys end, as some may have been removed since. Make them anew with ``flotilla access add``.
