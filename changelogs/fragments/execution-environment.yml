---
bugfixes:
  - ansible-builder could not build an execution environment with this collection, because it did not find the file of Python requirements.
