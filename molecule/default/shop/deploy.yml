---
# What a team writes to run its compose file with HTTPS (docs/from-compose.md). test_shop.py gives the variables.
- name: Deploy the shop
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_compose: [compose.yaml]
        service_compose_variables: "{{ shop_variables }}"
        service_proxies:
          - name: front
            acme: {email: ops@shop.example, directory_url: "{{ shop_acme_url }}", ca_file: /root/pebble.pem}
            listen: [{service: shop-web, host: shop.example, tls: true}]
