---
# What runs containers: docker, or podman with docker's command.
docker_engine: docker

# Packages of the distribution. They are installed when missing.
docker_packages:

# URL of docker's own apt repository, or of a mirror of it, in place of the distribution's packages.
docker_repository_url: ""

# Suite in that repository.
docker_repository_suite:

# Path on the controller of the key, ASCII-armored, that signs the repository.
docker_repository_key: ""

# Fingerprint of that key, 40 hexadecimal digits. apt trusts only this key of the file.
docker_repository_fingerprint: ""

# Packages to install from that repository.
docker_repository_packages:

# Version of docker to install from that repository, such as 28.5.1. "" takes the newest when docker is installed.
docker_version: ""

# Version of containerd.io to install from that repository. "" takes the newest when it is installed.
docker_containerd_version: ""

# Keys of /etc/docker/daemon.json. They override the defaults of this role and all other variables.
docker_daemon: {}

# Size at which a container's log is rotated.
docker_log_max_size: 10m

# How many logs of a container are kept.
docker_log_max_files: 3

# Address and network of the default bridge, such as 10.201.0.1/24. "" leaves the choice to docker.
docker_bridge_address: ""

# Address pools from which docker allocates networks. [] leaves the choice to docker.
docker_address_pools: []

# URLs of mirrors that are tried before the public registry.
docker_registry_mirrors: []

# Registries with their credentials and CAs, for root on the host, and so for all units.
docker_registries: []

# Further keys of root's config.json, docker's client configuration.
docker_client_config: {}

# Address and port at which docker listens for clients with a certificate from the CA docker-ca. "" for none.
docker_listen: ""

# User on the host that runs rootless docker. "" runs docker as root.
docker_rootless_user: ""

# Tables of podman's containers.conf and their settings, with podman as the engine.
docker_podman_settings: {}

# Keys of podman's storage.conf, such as driver, graphroot and runroot. {} leaves them to podman.
docker_podman_storage: {}

# Whether to smoke-test docker with a container, once for each start of docker.
docker_probe: true

# Image for the smoke test. It is built from the host's own busybox when it is missing, and kept.
docker_probe_image: flotilla/busybox:1

# What to do when docker does not run with the daemon.json on disk.
docker_restart: auto

# Seconds that docker may take to start and to answer.
docker_ready_timeout: 60
