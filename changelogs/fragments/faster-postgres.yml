---
minor_changes:
  - standby - PostgreSQL's log is received in ``flotilla-logs`` beside the pool's file, which spares each commit a flush of the disk or two.
  - flotilla - a clone with ``--time`` looks for its copy once, and no clone has machines keep the images of its source again.
