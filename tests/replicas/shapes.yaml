---
# Keys that reach a container, for test_like_compose.py.
x-idle: &idle
  image: flotilla/busybox:1
  command: [sh, -c, "echo started >>/tmp/starts; while :; do sleep 1 & wait; done # \r", "50% of $$HOME", ""]
  restart: always
  stop_grace_period: 1s

services:
  plain: *idle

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
