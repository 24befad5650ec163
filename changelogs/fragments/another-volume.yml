---
breaking_changes:
  - Volumes - a deployment is refused if a folder that has data would get the volume that another folder of the application has. Write
    ``--accept-loss data:NAME`` or ``--new-volumes``.
