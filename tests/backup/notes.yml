---
# Small services with backups, for test_failures.py.
- name: Deploy the notes
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: notes
        service_list:
          - name: notes
            image: flotilla/busybox:1
            command: [sleep, infinity]
            stop_timeout: 1
            volumes: ["notes:/data", "notes-copy:/copy"]
            backup:
              target: "{{ target }}"
              password: "{{ password }}"
              before: test -L /copy/data || { rm -rf /copy/data && cp -a /data /copy/data; }
              copies: {/data: /copy/data}
              keep: 1h
              restore: true
