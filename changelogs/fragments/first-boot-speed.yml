---
bugfixes:
  - cloud_config role - planning a member's documents takes about a second less for each machine.
