---
argument_specs:
  main:
    short_description: Run docker, or podman in its place
    description:
      - Installs docker, writes C(/etc/docker/daemon.json) before docker starts for the first time, and waits until docker
        answers and has run a container.
    options:
      docker_engine:
        description:
          - The container engine. V(podman) runs behind the docker command, so that units stay as they are; it has no
            daemon, so the variables for C(daemon.json), the port and the repository do not apply.
        type: str
        choices: [docker, podman]
        default: docker
      docker_packages:
        description: Packages of the distribution. They are installed when missing.
        type: list
        elements: str
      docker_repository_url:
        description:
          - URL of docker's own apt repository for the distribution, or of a mirror of it, in place of the distribution's
            packages. No other package is ever installed from it.
        type: str
        default: ""
      docker_repository_suite:
        description: Suite in that repository.
        type: str
      docker_repository_key:
        description: Path on the controller of the key, ASCII-armored, that signs the repository.
        type: path
        default: ""
      docker_repository_fingerprint:
        description: Fingerprint of that key, 40 hexadecimal digits. apt trusts only this key of the file, and its subkeys.
        type: str
        default: ""
      docker_repository_packages:
        description: Packages to install from that repository.
        type: list
        elements: str
      docker_version:
        description:
          - Version of docker to install from that repository, such as V(28.5.1), or the full package version. Any other version
            is replaced, and C(apt upgrade) keeps it.
          - The default takes the newest when docker is installed.
        type: str
        default: ""
      docker_containerd_version:
        description: >-
          Version of C(containerd.io) to install from that repository. The default takes the newest when it is installed.
        type: str
        default: ""
      docker_daemon:
        description:
          - Keys of C(/etc/docker/daemon.json). They override the defaults of this role and all other variables;
            dictionaries are merged key by key, lists are replaced.
          - Keys that the host had before the first run stay, unless they are V(null) here. Keys added by hand since then are
            removed, so give them here.
        type: dict
        default: {}
      docker_log_max_size:
        description: Size at which a container's log is rotated, with the drivers C(json-file) and C(local).
        type: str
        default: 10m
      docker_log_max_files:
        description: How many logs of a container are kept, with the drivers C(json-file) and C(local).
        type: int
        default: 3
      docker_bridge_address:
        description: Address and network of the default bridge, such as V(10.201.0.1/24). The default leaves the choice to docker.
        type: str
        default: ""
      docker_address_pools:
        description:
          - Address pools from which docker allocates networks. The default leaves the choice to docker.
          - They and O(docker_bridge_address) must not overlap a network of any host of the play.
        type: list
        elements: dict
        default: []
        options:
          base:
            description: The network, such as V(10.200.0.0/16).
            type: str
            required: true
          size:
            description: Prefix length of the networks allocated from it, such as V(24).
            type: int
            required: true
      docker_registry_mirrors:
        description: URLs of mirrors that are tried before the public registry.
        type: list
        elements: str
        default: []
      docker_registries:
        description: Registries with their credentials and CAs, for root on the host, and so for all units.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Host and port, as in image names, such as V(registry.example:5000).
            type: str
            required: true
          username:
            description: Name to log in with.
            type: str
          password:
            description: Password to log in with.
            type: str
            no_log: true
          ca:
            description: Content of the CA certificate that signed the registry's certificate, if that CA is private.
            type: str
      docker_client_config:
        description:
          - Further keys of C(/root/.docker/config.json), docker's client configuration. The role owns the file as soon as
            this or a registry with credentials is given, and keeps what was in it.
        type: dict
        default: {}
      docker_listen:
        description:
          - Address and port at which docker listens for clients with a certificate from the CA C(docker-ca), which
            role P(flotilla.cluster.pki#role) creates when this is set. Such a certificate gives root access to the host.
          - The default is no port at all.
        type: str
        default: ""
      docker_rootless_user:
        description:
          - User on the host that runs rootless docker. The user has to exist,
            with 65536 ids or more in C(/etc/subuid) and C(/etc/subgid).
          - C(/run/docker.sock) points to that docker, so units stay as they are. Its containers stop when it restarts.
          - By default docker runs as root.
        type: str
        default: ""
      docker_podman_settings:
        description:
          - Tables of podman's C(containers.conf) and their settings, with podman as the engine. They are merged into the
            defaults of this role, which send logs to the journal.
        type: dict
        default: {}
      docker_podman_storage:
        description: Keys of podman's C(storage.conf), such as C(driver), C(graphroot) and C(runroot). The default leaves them to podman.
        type: dict
        default: {}
      docker_probe:
        description: Whether to smoke-test docker with a container, once for each start of docker.
        type: bool
        default: true
      docker_probe_image:
        description: Image for the smoke test. It is built from the host's own busybox when it is missing, and kept.
        type: str
        default: flotilla/busybox:1
      docker_restart:
        description:
          - What to do when docker does not run with the C(daemon.json) on disk.
          - V(auto) restarts it. V(defer) leaves it for a later run with V(auto). V(never) treats it as up to date.
        type: str
        choices: [auto, defer, never]
        default: auto
      docker_ready_timeout:
        description: Seconds that docker may take to start and to answer.
        type: int
        default: 60
