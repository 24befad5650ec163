---
# PostgreSQL that loses no acknowledged row when a machine dies: three replicas under Patroni, one of them synchronous.
# Services of this file reach the primary as db:5432, and others by "uses: [db=patroni-db]". docs/postgresql.md compares it with a standby.
# A commit returns when two machines have it. A drain or an update hands over at once; when the primary's machine dies, writes pause
# for at least 20 seconds. If a machine is lost for good, run "flotilla volume rm --machine MACHINE patroni_data": its replica starts
# elsewhere, and copies the primary.
#   PG_PASSWORD=... PG_REPLICATION_PASSWORD=... flotilla up -f examples/patroni/compose.yaml
name: patroni
services:
  postgres:
    build: .
    command:
      - sh
      - -ec
      - |
        chown postgres /data
        export PATRONI_RESTAPI_CONNECT_ADDRESS=$$(hostname -i):8008 PATRONI_POSTGRESQL_CONNECT_ADDRESS=$$(hostname -i):5432
        export PATRONI_POSTGRESQL_BIN_DIR=$$(echo /usr/lib/postgresql/*/bin)
        exec setpriv --reuid=postgres --regid=postgres --init-groups patroni /etc/patroni.yml
    environment:
      # a member is known by its machine, which has its data
      PATRONI_NAME: "{{.Node.Hostname}}"
      PATRONI_SUPERUSER_PASSWORD: ${PG_PASSWORD:?}
      PATRONI_REPLICATION_PASSWORD: ${PG_REPLICATION_PASSWORD:?}
    configs: [{source: patroni, target: /etc/patroni.yml}]
    volumes: ["data:/data"]
    networks: [members]
    healthcheck: {test: [CMD, pg_isready, --host=127.0.0.1], interval: 2s, start_period: 60s}
    # A primary that is stopped, as by a drain or an update, hands over to the synchronous replica.
    stop_grace_period: 60s
    deploy: {replicas: 3, placement: {max_replicas_per_node: 1}}

  db:
    build: .
    command: [haproxy, -f, /etc/haproxy.cfg]
    configs: [{source: haproxy, target: /etc/haproxy.cfg}]
    networks: [default, members]
    expose: [5432]
    deploy: {replicas: 2}

x-flotilla:
  postgres:
    etcd: true

networks:
  members: {internal: true}

volumes:
  data:

configs:
  patroni:
    content: |
      scope: postgres
      etcd3: {host: "etcd.flotilla.internal:2379", use_proxies: true}
      restapi: {listen: "0.0.0.0:8008"}
      bootstrap:
        dcs:
          ttl: 20
          loop_wait: 1
          retry_timeout: 9
          synchronous_mode: true
          synchronous_mode_strict: true
          failsafe_mode: true
          postgresql: {use_pg_rewind: true}
        initdb: [data-checksums, {encoding: UTF8}]
      postgresql:
        listen: "0.0.0.0:5432"
        data_dir: /data/postgresql
        pgpass: /tmp/pgpass
        parameters: {unix_socket_directories: /tmp}
        authentication: {superuser: {username: postgres}, replication: {username: replicator}}
        pg_hba: [host all all all scram-sha-256, host replication replicator all scram-sha-256]
  haproxy:
    content: |
      resolvers cluster
        nameserver cluster 127.0.0.11:53
      listen primary
        bind :5432
        timeout connect 2s
        timeout check 2s
        timeout client 24h
        timeout server 24h
        option httpchk OPTIONS /primary
        default-server check port 8008 inter 500ms fall 3 rise 1 on-marked-down shutdown-sessions
        server-template member 5 tasks.postgres:5432 resolvers cluster init-addr none
