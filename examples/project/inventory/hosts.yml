---
machines:
  hosts:
    node-1: {ansible_host: 192.0.2.11}
    node-2: {ansible_host: 192.0.2.12}
    node-3: {ansible_host: 192.0.2.13}
  vars:
    ansible_user: root
    fleet_listen: 0.0.0.0:49153  # for the keys of access.yml
etcd:
  children:
    machines:
