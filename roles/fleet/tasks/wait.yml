---
# fleet was not waited for at its start if it still lacked its users, or if Ansible has too few forks for all members of etcd.
- name: wait | Wait until fleet lists the machine
  flotilla.cluster.host_service:
    services: ["{{ __fleet_plan.service | combine({'wait': true}) }}"]
