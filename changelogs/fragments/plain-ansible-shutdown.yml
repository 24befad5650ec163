---
minor_changes:
  - >-
    A shutdown or ``reboot`` typed on a machine begins with a drain of up to two minutes, so replicas without data run elsewhere before
    they stop. The machine is not drained when it is back.
  - >-
    Commands warn in the last three weeks of their access key, and a key that was in use before is a notice of the kind ``access``.
  - >-
    Plays no longer cache modules, which reached into Ansible's internals, and take about 30 % more processor time for a module's call.
    You can delete ``~/.cache/flotilla/compiled``.
  - The commands use Python's ``http.client``, and start about 20 ms later.
removed_features:
  - The former name of ``service_application``, ``service_group``, is no longer refused, but ignored like any unknown variable.
