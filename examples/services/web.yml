---
# Three replicas of a web server, each healthy before the next one is updated, and an agent on every machine.
#   ansible-playbook -i INVENTORY examples/services/web.yml                 deploy, or make it right again
#   ansible-playbook -i INVENTORY examples/services/web.yml -e word=Page    another version, one replica after the other
#   ansible-playbook -i INVENTORY examples/services/web.yml -e path=/none   one that never gets healthy: it is taken back
#   ansible-playbook -i INVENTORY examples/services/web.yml -e gone=true    nothing of it stays
- name: Deploy the web service
  hosts: machines
  gather_facts: false
  vars:
    word: Hello
    path: /
    gone: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: example
        service_list: "{{ [] if gone else services }}"
        services:
          - name: web
            image: flotilla/busybox:1
            replicas: 3
            ports: ["8085:8080"]
            environment:
              TEXT: "{{ word }} from replica %i on %H"
            command: [/bin/sh, -c, "trap 'exit 0' TERM; echo $TEXT >/www/index.html; httpd -f -p 8080 -h /www & wait"]
            health:
              command: "wget -q -O /dev/null http://127.0.0.1:8080{{ path }}"
              interval: 1
            start_timeout: 15
            resources: {memory: 32m}
          - name: agent
            image: flotilla/busybox:1
            global: true
            command: [/bin/sh, -c, "trap 'exit 0' TERM; while :; do date; sleep 60 & wait; done"]
