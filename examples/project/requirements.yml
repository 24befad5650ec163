---
collections:
  # The collection is not on Galaxy yet, so the project keeps its archive: see README.md.
  - name: vendor/flotilla-cluster.tar.gz
    type: file
