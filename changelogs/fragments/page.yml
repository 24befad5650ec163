---
breaking_changes:
  - >-
    flotilla status - a machine's ``state`` is ``draining`` until nothing is left on it, and only then ``drained``. A script that asks
    whether a drain has begun has to accept both.
minor_changes:
  - >-
    flotilla web - the first screen shows what needs attention, what the death of each machine would cost, and the last releases. Each
    view has an address, and fits a phone. Volumes are shown with what would be lost of them, and a service can be restarted.
bugfixes:
  - >-
    flotilla web - a drain shows what is left, and then its end. A machine that is gone has a state and Drain. The focus stays at a
    refresh, templates are not shown as stopped services, and the heading names no machine.
  - >-
    flotilla web - a connection that goes silent is noticed within seven seconds. The page then shows the true age of its data, and logs
    resume afterwards.
  - >-
    flotilla web - a search of the log says how many lines match, and leads to earlier ones.
  - >-
    flotilla logs - a wrong pattern is named once, and not as a failure of each machine.
  - >-
    flotilla status, flotilla web - replicas that an update has yet to replace count as running.
  - >-
    figures - the cluster's own requests to a route count neither as requests nor as errors, and are not in its access log.
  - >-
    notices - that of a failover ends with its application, and names the command that lists what was set aside.
