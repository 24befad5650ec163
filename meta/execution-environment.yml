---
# What ansible-builder adds to an execution environment for this collection. docs/install.md says what each is for.
version: 3
dependencies:
  python: ee-requirements.txt
  system: ee-bindep.txt
