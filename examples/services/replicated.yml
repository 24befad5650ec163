---
# Three replicas of a web server on three machines, each healthy before the next one is started anew.
#   ansible-playbook -i INVENTORY examples/services/replicated.yml             deploy them (-e gone=true: remove them)
- name: Deploy three replicas of a web server
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: replicated
        service_list: "{{ [] if gone | default(false) | bool else services }}"
        services:
          - name: pages
            image: flotilla/busybox:1
            replicas: 3
            ports: ["8091:8080"]
            environment: {TEXT: Replica %i on %H}
            command: [/bin/sh, -c, "trap 'exit 0' TERM; echo $TEXT >/www/index.html; httpd -f -p 8080 -h /www & wait"]
            health: {command: wget -q -O /dev/null http://127.0.0.1:8080/, interval: 1}
            resources: {memory: 32m}
