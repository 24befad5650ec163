---
- name: site_services | Configure and start the services, and wait until they answer
  flotilla.cluster.host_service:
    services: "{{ __flotilla_plan.hosts[inventory_hostname].services }}"
    pki: "{{ __flotilla_plan.hosts[inventory_hostname].certificates }}"
  register: __flotilla_services
  when: inventory_hostname in __site_step.hosts
