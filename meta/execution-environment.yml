---
# What ansible-builder adds to an execution environment for this collection. docs/install.md says what each is for.
version: 3
# The paths begin at the top of the collection.
dependencies:
  python: meta/ee-requirements.txt
  system: meta/ee-bindep.txt
