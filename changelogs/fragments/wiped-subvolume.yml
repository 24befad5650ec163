---
bugfixes:
  - volumes - An empty subvolume stayed in the pool when the folder of its only volume had been deleted by hand.
