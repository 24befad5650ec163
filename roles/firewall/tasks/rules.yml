---
- name: rules | Load the rules now and at each boot, or remove them
  flotilla.cluster.host_service:
    services: ["{{ __flotilla_plan.hosts[inventory_hostname].firewall.service }}"]
