---
bugfixes:
  - Volumes - one that was filled from a folder, backed up at once and then moved is no longer shown as having no backup.
