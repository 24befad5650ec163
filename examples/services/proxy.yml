---
# Three web servers, and on every machine a proxy that knows which of them are up: ask any machine on port 8088. The
# replicas publish no port: the proxy reaches them through the cluster's network.
#   ansible-playbook -i INVENTORY examples/services/proxy.yml                  deploy them (-e gone=true: remove them)
- name: Deploy web servers behind a proxy
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: proxy
        service_list: "{{ [] if gone | default(false) | bool else services }}"
        service_proxies: "{{ [] if gone | default(false) | bool else proxies }}"
        services:
          - name: site
            image: flotilla/busybox:1
            replicas: 3
            ports: ["8080"]
            announce: 8080
            environment: {TEXT: Replica %i on %H}
            command: [/bin/sh, -c, "trap 'exit 0' TERM; echo $TEXT >/www/index.html; httpd -f -p 8080 -h /www & wait"]
            health: {command: wget -q -O /dev/null http://127.0.0.1:8080/, interval: 1}
            constraints: {max_per_machine: 1}
        proxies:
          - name: front
            listen: [{service: site, port: 8088}]
