---
# The floors are Python 3.11 and ansible-core 2.19. Debian 12 has that Python, fleetd runs on it, and deployments from git run the
# collection on the machines themselves, where 2.19 is the newest ansible-core that it takes.
requires_ansible: ">=2.19.0"
# for module_defaults: group/flotilla.cluster.etcd and group/flotilla.cluster.fleet
action_groups:
  etcd:
    - etcd_auth
    - etcd_cluster_info
    - etcd_kv
    - etcd_kv_info
    - etcd_maintenance
    - etcd_member
    - etcd_snapshot
    - etcd_wait
    - fleet_etcd_users
  fleet:
    - access
    - application_secret
    - backup
    - deploy
    - fleet_file
    - fleet_machine
    - fleet_machine_info
    - fleet_request
    - fleet_unit
    - fleet_unit_info
    - restart
    - restore
    - rollback
    - scale
    - volume
    - volume_info
