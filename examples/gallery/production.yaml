---
# Adds HTTPS and backups: flotilla up -f compose.yaml -f production.yaml
services:
  web:
    expose: ["8000"]

# docker compose 2.26 takes this section from the last file that has one, so it repeats that of compose.yaml
x-flotilla:
  backup: # of the database and the uploads, from one snapshot
    target: ${BACKUP_TARGET}
    password: ${BACKUP_PASSWORD}
  verify:
    times: Sun 04:00
    check: {web: python3 manage.py migrate --check}
  nightly: {schedule: "*-*-* 03:30:00"}
  web:
    acme: {email: "ops@${DOMAIN}"}
    listen: [{host: "${DOMAIN}", tls: true}]
  db: {standby: 1m}
