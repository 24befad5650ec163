---
minor_changes:
  - standby - PostgreSQL's log is received in ``flotilla-logs`` beside the pool's file, which spares each commit a flush of the disk or two.
