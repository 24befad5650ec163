---
# Two sites with HTTPS on every machine. Both names have to lead to the machines in DNS, where the authority looks for them.
#   ansible-playbook -i INVENTORY examples/services/https.yml -e domain=shop.example
#   ... -e '{"tls": {"certificate": "...", "key": "..."}}'     with a certificate of your own
#   ... -e gone=true                                            remove them
- name: Deploy two sites with HTTPS
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: https
        service_list: "{{ [] if gone | default(false) | bool else services }}"
        service_proxies: "{{ [] if gone | default(false) | bool else proxies }}"
        acme: {email: "ops@{{ domain }}"}
        services:
          - name: shop
            image: flotilla/busybox:1
            announce: 8080
            environment: {TEXT: Shop}
            command: [/bin/sh, -c, "trap 'exit 0' TERM; echo $TEXT >/www/index.html; httpd -f -p 8080 -h /www & wait"]
          - name: docs
            image: flotilla/busybox:1
            announce: 8080
            environment: {TEXT: Documentation}
            command: [/bin/sh, -c, "trap 'exit 0' TERM; echo $TEXT >/www/index.html; httpd -f -p 8080 -h /www & wait"]
        proxies:
          - name: entrance
            acme: "{{ acme }}"
            listen:
              - {service: shop, host: "{{ domain }}", tls: "{{ tls | default(true) }}"}
              - {service: docs, host: "docs.{{ domain }}", tls: "{{ tls | default(true) }}"}
