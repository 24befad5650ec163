---
# A Django application: visitors upload pictures, and a worker makes their thumbnails. README.md deploys and operates it.
name: gallery

x-django: &django
  build:
    context: ./app
    args: {BASE: "${BASE:-debian:12-slim}"}
  environment:
    SECRET_KEY: ${SECRET_KEY}
    DOMAIN: ${DOMAIN:-}
  secrets: [db_password]
  depends_on:
    migrate: {condition: service_completed_successfully}
    redis: {condition: service_healthy}

services:
  web:
    <<: *django
    volumes: ["uploads:/uploads"]
    healthcheck:
      test: [CMD, curl, --fail, --silent, "http://127.0.0.1:8000/health"]
      interval: 5s
    deploy: {replicas: 2} # one answers while the other is updated

  worker:
    <<: *django
    command: [python3, manage.py, work]
    volumes: ["uploads:/uploads"]
    restart: always

  migrate:
    <<: *django
    command: [python3, manage.py, migrate]
    depends_on:
      db: {condition: service_healthy}

  nightly:
    <<: *django
    command: [python3, manage.py, report]

  db:
    image: postgres:17
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck:
      test: [CMD, pg_isready, --host=127.0.0.1, --username=postgres]
      interval: 5s
      start_period: 1m
    stop_signal: SIGINT # PostgreSQL's fast shutdown
    restart: always

  redis:
    image: redis:8
    command: [redis-server, --appendonly, "yes"]
    volumes: ["queue:/data"]
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 5s
    restart: always

volumes:
  db:
  queue:
  uploads:

secrets:
  db_password: {environment: DB_PASSWORD}

# docker compose ignores this
x-flotilla:
  nightly: {schedule: "*-*-* 03:30:00"}
  db: {standby: 1m} # a second machine has a copy of all three volumes, and takes over
