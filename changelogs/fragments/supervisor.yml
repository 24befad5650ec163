---
major_changes:
  - >-
    A replica keeps its container through crashes, stops and reboots, and its host name for good. It gets its stop signal and grace in every
    state. One supervisor on each machine runs all replicas through the engine's API.
minor_changes:
  - >-
    ``deploy.update_config.order`` (``update_order``) is obeyed, and ``concurrent_volumes`` lets two containers share a volume for an
    update. ``container_name`` and ``expose`` reach the engine, and Swarm's templates are filled in.
bugfixes:
  - "``flotilla start`` starts dependencies and replicas that have ended, ``up`` those that have failed, and ``stop`` ends a job's run."
  - Services that share a volume get a machine that meets the constraints of all.
breaking_changes:
  - A single replica that listens on no port stops before its new version starts.
  - An option in a service's ``arguments`` that is unsupported is refused, as is ``dnsrr``.
  - The section ``x-flotilla`` refuses what compose can say itself, and names the compose key. It has a JSON Schema.
  - The texts of a service know only the specifiers ``%i``, ``%n``, ``%N``, ``%p``, ``%H``, ``%l`` and ``%m``, and numbers none.
  - "``flotilla-network.service`` is now ``flotilla-supervisor.service``, and the program ``/usr/lib/flotilla/container`` is gone."
