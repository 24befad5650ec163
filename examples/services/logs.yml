---
# A log shipper on every machine, also on those that join later. This one only appends to a file of the machine what a real
# one would send away.
#   ansible-playbook -i INVENTORY examples/services/logs.yml                   deploy it (-e gone=true: remove it)
- name: Deploy a log shipper
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: logs
        service_list: "{{ [] if gone | default(false) | bool else services }}"
        services:
          - name: shipper
            image: flotilla/busybox:1
            global: true
            volumes: ["/var/log:/logs:ro", "/var/lib/shipped:/shipped"]
            command: [/bin/sh, -c, "trap 'exit 0' TERM; tail -n 0 -F /logs/dpkg.log /logs/apt/history.log >>/shipped/all & wait"]
