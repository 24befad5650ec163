---
bugfixes:
  - disaster_recovery.yml - a new machine could lose the route to its own containers, if a lost machine had had the same subnet.
