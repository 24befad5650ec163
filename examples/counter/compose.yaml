---
# nginx in front of a Python application that counts visits in PostgreSQL, and those of the last minute in Redis. The same file
# runs with "docker compose up" and on the cluster, where every machine answers on port 8089:
#   COUNTER_PASSWORD=... ansible-playbook -i INVENTORY playbooks/compose.yml -e compose=examples/counter
# Change VERSION in app/app.py and run that again: no request fails meanwhile.
services:
  web:
    image: nginx:1.28-alpine
    ports: ["8089:80"]
    configs: [{source: site, target: /etc/nginx/conf.d/default.conf}]
    depends_on: [app]

  app:
    build: ./app
    init: true
    environment:
      PGHOST: db
      PGUSER: postgres
      REDIS_URL: redis://cache:6379
    secrets: [db]
    depends_on:
      db: {condition: service_healthy}
      cache: {condition: service_started}
    healthcheck:
      test: [CMD, python3, -c, "import socket; socket.create_connection(('127.0.0.1', 8000))"]
    deploy: {replicas: 2}

  # stays on the machine that has its volume; docs/from-compose.md says how it gets a backup
  db:
    image: postgres:17-alpine
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db}
    secrets: [db]
    configs: [{source: tables, target: /docker-entrypoint-initdb.d/tables.sql}]
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready --username=postgres --host=127.0.0.1

  cache:
    image: redis:8-alpine
    tmpfs: [/data]  # a cache: without this its VOLUME would keep it on one machine

configs:
  site:
    content: "server { listen 80; location / { proxy_pass http://app:8000; } }"
  tables:
    content: CREATE TABLE visits (number bigserial, at timestamptz DEFAULT now());

secrets:
  db: {environment: COUNTER_PASSWORD}

volumes:
  db:
