---
# PostgreSQL with backups, by role service.
- name: Deploy the ledger
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: shop
        service_backup: "{{ backup }}"
        service_verify: {check: {db: psql -U shop -c 'SELECT 1 / count(*) FROM entries'}}
        service_list:
          - name: db
            image: postgres:17-alpine
            environment: {POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_USER: shop, PGDATA: /var/lib/postgresql/data/main}
            volumes: ["ledger:/var/lib/postgresql/data"]
            health: {command: pg_isready --username=shop --host=127.0.0.1, interval: 1, start_period: 120}
            dump: postgres
