---
breaking_changes:
  - >-
    Releases - ``flotilla up``, ``rollback`` and ``secret set`` return with the release's verdict, which after an update takes the 30 seconds
    of its watch. Add ``-d`` to return when the replicas are up, as before. A plain ``up`` that replaces nothing ends the watch when the
    replicas are up; add ``--wait`` to have a first deployment rolled back if it crashes later.
  - >-
    Releases - a deployment fails, without a rollback, if an address answered before it and does not afterwards, or if a machine does not
    tell how the new replicas do. Mend that, and deploy again.
minor_changes:
  - >-
    Releases - each has a verdict (proved, failed or unknown) with its evidence, in ``history``, ``ls``, ``status``, the page, and as
    ``verdict`` in JSON and in the results of modules. It is unknown if a service listens at no port of its ``expose``.
bugfixes:
  - >-
    Releases - a supervisor that does not answer at the end of the watch no longer causes a rollback.
  - >-
    Releases - the cluster itself replaces certificates, restarts replicas for their environment files, ends a takeover and removes the
    volumes of ``down -v``, so an interrupted command leaves none of that undone.
  - >-
    Releases - ``down -v`` removes an application whose first release was rolled back.
  - >-
    Replicas - a worker that ends with 0 by design is neither moved nor rolled back.
  - >-
    Routes - a release that changes the port of a service leads to each replica at the port of its own version, so no request fails.
