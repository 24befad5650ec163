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
        description: IP address at which members reach the service. The default is bootstrap_address.
        type: str
      discovery_port:
        description: Port of the service.
        type: int
        default: 8087
