---
bugfixes:
  - service role - a docker compose that calls its version ``dev``, as that of conda-forge does, was refused as too old.
  - service role - with docker compose 5 a file that is no YAML is named with its line, and a date that docker compose rewrites is warned of.
