---
# A shop that finds its database by name, on whichever machine that is, and has the same password as that. Ask any machine
# on port 8093, and go on asking while you deploy -e version=2: no request fails.
#   ansible-playbook -i INVENTORY examples/services/shop.yml -e password=...       deploy it (-e gone=true: remove it)
- name: Deploy a shop with its database
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: shop
        service_list: "{{ [] if gone | default(false) | bool else services }}"
        service_proxies: "{{ [] if gone | default(false) | bool else proxies }}"
        # from Ansible Vault, or any lookup
        secret: {path: /run/secrets/goods, content: "{{ password | default('change-me') }}"}
        page: |
          #!/bin/sh
          echo "Content-Type: text/plain"; echo
          echo "The shop has $(wget -q -O - "http://goods:5432/$(cat /run/secrets/goods)")"
        services:
          - name: goods
            image: flotilla/busybox:1
            announce: 5432
            volumes: ["goods:/www/stock"]
            files: ["{{ secret }}"]
            command: [/bin/sh, -c, "echo apples >/www/$(cat /run/secrets/goods); exec httpd -f -p 5432 -h /www"]
          - name: shop
            image: flotilla/busybox:1
            announce: 8080
            uses: [goods]
            after: [goods]
            files: ["{{ secret }}", {path: /www/cgi-bin/stock, content: "{{ page }}", mode: "0555"}]
            environment: {VERSION: "{{ version | default('1') }}"}
            command: [/bin/sh, -c, "echo Shop $VERSION >/www/index.html; exec httpd -f -p 8080 -h /www"]
            health: {command: wget -q -O /dev/null http://127.0.0.1:8080/, interval: 1}
        proxies:
          - name: counter
            listen: [{service: shop, port: 8093}]
