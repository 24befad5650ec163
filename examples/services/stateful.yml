---
# A service with data of its own: it stays on the machine where they are, and waits for that machine when it is lost.
#   ansible-playbook -i INVENTORY examples/services/stateful.yml               deploy it (-e gone=true: remove it)
# The volume stays when the service goes: flotilla volume rm counter.
- name: Deploy a service with a volume
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: stateful
        service_list: "{{ [] if gone | default(false) | bool else services }}"
        services:
          - name: counter
            image: flotilla/busybox:1
            volumes: ["counter:/data"]
            constraints: {single: true}
            command: [/bin/sh, -c, "trap 'exit 0' TERM; date >>/data/starts; while :; do sleep 60 & wait $!; done"]
