---
# An update that goes from replica to replica, each healthy before the next, and that is taken back when a replica is not.
#   ansible-playbook -i INVENTORY examples/services/rolling.yml                    deploy version 1
#   ... -e version=2                                                               update it
#   ... -e version=3 -e page=/missing                                              a version that does not come up
#   ... -e gone=true                                                               remove it
- name: Deploy a web server that is updated
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: rolling
        service_list: "{{ [] if gone | default(false) | bool else services }}"
        services:
          - name: shop
            image: flotilla/busybox:1
            replicas: 3
            parallel: 1
            start_timeout: 15
            ports: ["8092:8080"]
            environment: {TEXT: "Version {{ version | default(1) }}"}
            command: [/bin/sh, -c, "trap 'exit 0' TERM; echo $TEXT >/www/index.html; httpd -f -p 8080 -h /www & wait"]
            health: {command: "wget -q -O /dev/null http://127.0.0.1:8080{{ page | default('/') }}", interval: 1, retries: 2}
