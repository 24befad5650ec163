---
# Two web servers that store orders in PostgreSQL. tests/support/shop_image.py makes the images.
name: shop
services:
  web:
    image: shop-web:${VERSION}
    # As real servers do, it finishes its open requests when it is stopped. Each has a process of its own.
    command: [sh, -c, "trap 'kill $$!; while pidof httpd; do sleep 0.2; done; exit 0' TERM; httpd -f -p 8000 -h /www & wait"]
    expose: ["8000"]
    secrets: [password]
    depends_on:
      db: {condition: service_healthy}
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8000/cgi-bin/shop"]
      interval: 2s
      timeout: 30s
      retries: 8
    deploy: {replicas: 2}
  db:
    image: shop-db:1
    command: [/usr/bin/start-database]
    expose: ["5432"]
    secrets: [password]
    volumes: ["data:/data", "copy:/copy"]
    healthcheck:
      test: [CMD, pg_isready, --host=127.0.0.1, --username=postgres, --timeout=30]
      interval: 2s
      timeout: 30s
      start_period: 2m
    stop_signal: SIGINT
volumes:
  data:
  copy:
secrets:
  password: {environment: DB_PASSWORD}
x-flotilla:
  db:
    backup:
      target: ${BACKUP_TARGET}
      password: ${BACKUP_PASSWORD}
      # the files of a running database change while they are read
      before: rm -rf /copy/data && chown postgres /copy && su postgres -c 'pg_basebackup --pgdata=/copy/data --checkpoint=fast'
      copies: {/data: /copy/data}
      restore: true
