---
argument_specs:
  main:
    short_description: A private discovery service for new etcd clusters
    description:
      - Runs the service through which members of new etcd clusters find each other, on one host, and verifies it with a test
        token.
    author:
      - flotilla.cluster contributors
    options:
      discovery_protocol:
        description: 'Discovery protocol: v2 is for members up to etcd 3.6, v3 for those from 3.6 on.'
        type: str
        choices:
          - v2
          - v3
        default: v2
      discovery_address:
        description: IP address at which members reach the service.
        type: str
      discovery_port:
        description: Port of the service.
        type: int
        default: 8087
      discovery_store_port:
        description: Port on 127.0.0.1 of the etcd behind a v2 service.
        type: int
        default: 8088
      discovery_peer_port:
        description: Port on 127.0.0.1 that the etcd behind the service needs and nobody uses.
        type: int
        default: 8089
      discovery_data_dir:
        description: Folder of the tokens on the host.
        type: path
        default: /var/lib/flotilla/discovery
      discovery_pki_directory:
        description: Folder of keys and certificates on the host. The default is C(pki_host_directory). Needed for v3.
        type: path
      discovery_packages:
        description: Packages of the distribution. They are installed when missing.
        type: list
        elements: str
      discovery_ready_timeout:
        description: Seconds that the service may take to start and to answer.
        type: int
        default: 60
