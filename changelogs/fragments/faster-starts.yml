---
minor_changes:
  - flotilla - ``up`` is faster. Machines load only the network rules that have changed, report a replica that is up at once,
    and start fewer processes for the preflight and for each container.
bugfixes:
  - network - the supervisor's memory no longer grows with each deployment.
