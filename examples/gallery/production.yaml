---
# Adds HTTPS and backups: flotilla up -f compose.yaml -f production.yaml
services:
  web:
    expose: ["8000"]
  db:
    volumes: ["db-copy:/copy"]

volumes:
  db-copy:

# docker compose 2.26 takes this section from the last file that has one, so it repeats that of compose.yaml
x-flotilla:
  nightly: {schedule: "*-*-* 03:30:00"}
  web:
    acme: {email: "ops@${DOMAIN}"}
    listen: [{host: "${DOMAIN}", tls: true}]
  worker: # it has the uploads
    backup:
      target: ${BACKUP_TARGET}
      password: ${BACKUP_PASSWORD}
  db:
    standby: 1m
    backup:
      target: ${BACKUP_TARGET}
      password: ${BACKUP_PASSWORD}
      # the files of a running database change while they are read
      before: rm -rf /copy/data && chown postgres /copy && su postgres -c 'pg_basebackup --pgdata=/copy/data --checkpoint=fast'
      copies: {/var/lib/postgresql/data: /copy/data}
