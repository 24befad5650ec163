---
# What cluster_plan has decided about this host.
__pki_plan: "{{ __flotilla_plan.hosts[inventory_hostname].pki }}"
