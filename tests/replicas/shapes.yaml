---
# Keys that reach a container, for test_like_compose.py. A stand-in replaces the image and all programs.
x-idle: &idle
  image: flotilla/busybox:1
  command: [sh, -c, "one\ntwo & # \r", "50% of $$HOME", ""]
  restart: always
  stop_grace_period: 1s

services:
  plain: *idle

  published:
    <<: *idle
    ports: ["8081:80", "127.0.0.1:8082:82", "8083:83/udp", 84]
    networks: {default: {aliases: [www.shop]}}
    environment: [OF_IMAGE, dotted.name=1]
    healthcheck: {test: "check  'a b' || exit 1", interval: 2500ms}
    volumes: ["data:/data:z"]
    depends_on: {prepare: {condition: service_completed_successfully}}

  prepare:
    image: flotilla/busybox:1
    volumes: ["data:/data"]

  named:
    <<: *idle
    container_name: front
    hostname: shop-front
    expose: [8080/tcp, 53/udp]
    labels: {rule: "Host(`a`) && Path(`/%20`)", token: "${TOKEN}"}
    environment: {EMPTY: "", LINES: "one\ntwo", QUOTED: "'a b'", TOKEN: "${TOKEN}"}
    extra_hosts: ["old.example:192.0.2.7"]
    healthcheck: {test: [CMD, test, "a b", "=", "a b"], interval: 2s, timeout: 3s, retries: 4, start_period: 5s}
    stop_signal: SIGINT
    tty: true
    stdin_open: true

  confined:
    <<: *idle
    user: nobody
    group_add: ["44"]
    working_dir: /www
    read_only: true
    tmpfs: ["/tmp:mode=1777", "/scratch:size=1m"]
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    security_opt: ["no-new-privileges:true"]
    sysctls: {net.ipv4.tcp_keepalive_time: 99}
    ulimits: {nofile: {soft: 200, hard: 300}, nproc: 500, core: 0}
    shm_size: 3m
    oom_score_adj: 200
    devices: ["/dev/zero:/dev/nothing"]

  wrapped:
    <<: *idle
    init: true
    healthcheck: {interval: 3s}
    security_opt: [systempaths=unconfined]
    entrypoint: [env, "WRAPPED=a b"]
    volumes: ["data:/data", "data:/same:ro", "memory:/memory", "/etc/os-release:/os:ro", "empty:/www:nocopy"]

  unwrapped:
    <<: *idle
    entrypoint: []
    healthcheck: {disable: true}
    network_mode: none

volumes:
  data:
  empty:
  memory:
    driver_opts: {type: tmpfs, device: tmpfs, o: "nr_blocks=512"}
