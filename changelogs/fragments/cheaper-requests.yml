---
minor_changes:
  - fleet - the process that answers a request to a machine starts in less than half of the processor time, and commands start faster too.
