---
minor_changes:
  - service role - compose files are warned of for more that changes in silence - commands that a variable cuts, numbers in
    ``build.args``, ``deploy.labels`` and ``logging.options``, and all of it in files of ``include`` and ``extends``.
  - service role - the play warns of values of ``service_compose_variables`` that stand in a unit, of ports at ``127.0.0.1`` whose
    service others can reach, of external networks, of UDP by name, and of ``create_host_path`` and ``on-failure:3``, which have no effect.
  - service role - all unknown keys of a compose file are told at once. Swarm has a page of its own, ``docs/from-swarm.md``.
bugfixes:
  - service role - the warning of a command that docker compose cuts showed the rest of it, which may hold a password.
  - service role - a service of a compose file finds itself by its name, and others find it by its ``hostname``. Services that are
    told their own name, or whose health check may take more than three minutes, are updated once.
  - service role - ``start_timeout`` covers the ``start_period`` and the retries of a compose file's health check.
  - service role - ``127.0.0.1::5432`` was published at all addresses, and ``ports`` beside ``network_mode`` ``host`` gave the
    container's port to a proxy.
  - service role - an external volume that no machine has is refused, and so is a span of ports with one that a proxy gets.
