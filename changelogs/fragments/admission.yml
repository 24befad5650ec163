---
major_changes:
  - >-
    The cluster validates and plans each release from the application's description. A service's name, a port, a host
    name and a volume have one owner, also when two applications are deployed at the same moment.
