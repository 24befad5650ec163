---
minor_changes:
  - Many error messages and warnings are reworded in the usual terms (quorum, expire, string). Update scripts and alerts
    that match on their text.
