---
major_changes:
  - >-
    Your own Molecule scenarios can get a throw-away cluster from the installed collection, on local hosts or with the
    docker and podman drivers. The module ``machine_power`` and the pytest fixture ``cluster`` kill machines and query
    fleet. See ``docs/molecule.md`` and ``examples/project``.
bugfixes:
  - demo.yml - it can kill a local host also when it runs from the installed collection.
