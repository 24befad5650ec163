FROM debian:12-slim
RUN apt-get update && apt-get install --yes --no-install-recommends haproxy patroni postgresql python3-etcd \
    && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/*
