---
# What cluster_plan has decided about this host.
__fleet_plan: "{{ __flotilla_plan.hosts[inventory_hostname].fleet }}"
# The users of etcd that all machines have.
__fleet_users: "{{ __flotilla_plan.users }}"
