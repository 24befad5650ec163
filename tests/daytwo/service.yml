---
# Says only what the oldest commit that is taken over understands, too.
- name: Deploy one replica to each machine
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_group: takeover
        service_list:
          - name: web
            image: flotilla/busybox:1
            command: [httpd, -f, -p, "8080", -h, /etc]
            replicas: 3
            ports: ["8090:8080"]
