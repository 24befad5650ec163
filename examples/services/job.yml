---
# A job that runs at its times on one machine of the cluster, and on another one when that is lost.
#   ansible-playbook -i INVENTORY examples/services/job.yml -e 'at="*:*:0/5"'  every five seconds; default: at 3:30
#   ... -e gone=true                                                           remove it
- name: Deploy a job with a timer
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: job
        service_list: "{{ [] if gone | default(false) | bool else services }}"
        services:
          - name: cleanup
            image: flotilla/busybox:1
            schedule: "{{ at | default('*-*-* 03:30:00') }}"
            volumes: ["/var/lib/cleanup:/data"]
            constraints: {sticky: false}  # it needs nothing of what it has written there
            command: [/bin/sh, -c, "date >>/data/runs"]
