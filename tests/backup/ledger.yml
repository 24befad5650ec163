---
# PostgreSQL that comes back with its last backup when its machine is lost.
- name: Deploy the ledger
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: ledger
        service_state: "{{ state | default('present') }}"
        service_list:
          - name: ledger
            image: postgres:17-alpine
            # images for tests lack the compiler that long queries use
            command: [postgres, -c, jit=off]
            ports: ["5432:5432"]
            environment: {POSTGRES_HOST_AUTH_METHOD: trust}
            volumes: ["ledger:/var/lib/postgresql/data", "ledger-copy:/copy"]
            health: {command: pg_isready --username=postgres --host=127.0.0.1, interval: 1}
            backup:
              target: "{{ target }}"
              password: "{{ password }}"
              times: "{{ times | default('*:0/10') }}"
              # the files of a database that runs change while they are read
              before: >-
                {{ before | default("") }}rm -rf /copy/data && chown postgres /copy &&
                su postgres -c 'pg_basebackup --pgdata=/copy/data --checkpoint=fast'
              copies: {/var/lib/postgresql/data: /copy/data}
              keep: 1h
              restore: true
