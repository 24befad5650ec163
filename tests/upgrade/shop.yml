---
# Uses only what the previous release understands, too.
- name: Deploy a web site behind a proxy, which shows its version, its secret and a file from the volume of another service
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_group: shop
        page: |
          #!/bin/sh
          echo "Content-Type: text/plain"; echo
          echo "$VERSION $(cat /run/secrets/shop) $(wget -q -O - http://store:5432/stock)"
        service_list:
          - name: store
            image: flotilla/busybox:1
            announce: 5432
            volumes: ["store:/data"]
            constraints: {sticky: true}
            environment: {VERSION: "{{ version }}"}
            command: [httpd, -f, -p, "5432", -h, /data]
            stop_timeout: 1
          - name: web
            image: flotilla/busybox:1
            replicas: 2
            announce: 8080
            uses: [store]
            files:
              - {path: /run/secrets/shop, content: "{{ password }}"}
              - {path: /www/cgi-bin/page, content: "{{ page }}", mode: "0555"}
            environment: {VERSION: "{{ version }}"}
            command: [/bin/sh, -c, "echo ok >/www/index.html; exec httpd -f -p 8080 -h /www"]
            health: {command: wget -q -O /dev/null http://127.0.0.1:8080/, interval: 2, start_period: 30}
            stop_timeout: 1
        service_proxies:
          - name: front
            listen: [{service: web, port: 8093}]
