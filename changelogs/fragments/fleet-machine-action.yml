---
breaking_changes:
  - >-
    fleet_machine - the module runs on the controller and asks fleetd through the task's host, as ``volume`` does. So a task with it takes
    no ``async``: use ``wait: false``, and wait with a later task.
