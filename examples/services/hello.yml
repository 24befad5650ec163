---
# One replica of a web server, somewhere in the cluster; when its machine is lost, it comes up on another one.
#   ansible-playbook -i INVENTORY examples/services/hello.yml                  deploy it (-e gone=true: remove it)
- name: Deploy one web server
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: hello
        service_list: "{{ [] if gone | default(false) | bool else services }}"
        services:
          - name: greeting
            image: flotilla/busybox:1
            ports: ["8090:8080"]
            environment: {TEXT: Hello from %H}
            command: [/bin/sh, -c, "trap 'exit 0' TERM; echo $TEXT >/www/index.html; httpd -f -p 8080 -h /www & wait"]
