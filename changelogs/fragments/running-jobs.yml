---
bugfixes:
  - A release no longer cuts a scheduled job's run. The run ends with the old version, and the next one has the new.
