---
# What cluster_plan has decided about this host.
__docker_plan: "{{ __flotilla_plan.hosts[inventory_hostname].docker }}"
