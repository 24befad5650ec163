---
removed_features:
  - filter service_plan - role ``service`` does not use it any more. ``--check --diff`` shows the units that a deployment would make.
