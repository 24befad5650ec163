---
removed_features:
  - filter service_plan - role ``service`` does not use it any more. ``--check --diff`` shows the units that a deployment would make.
  - filter cluster_members - no role or playbook uses it any more. ``fleet_machine_info`` and ``etcd_cluster_info`` return addresses.
