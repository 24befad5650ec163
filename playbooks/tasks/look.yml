---
# For plays that report or remove: what is wrong with the cluster does not stop them.
- name: look | Inspect the hosts
  flotilla.cluster.host_info:
    settings: true
  register: __flotilla_look

- name: look | Find each host's part in the cluster
  flotilla.cluster.cluster_plan:
    roles: [pki, etcd, docker, fleet, network]
    by_group: true
    refuse: false
  register: __flotilla_plan
  run_once: true
