---
bugfixes:
  - A release no longer cuts a scheduled job's run. The run ends with the old version, and the next one has the new.
  - A drain, a volume's move and an automatic reboot wait for the end of a scheduled job's run before they stop anything.
