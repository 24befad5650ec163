---
argument_specs:
  main:
    short_description: Join the machines in one private network for containers
    description:
      - Connects the machines by WireGuard, and runs the service that gives containers their addresses, resolves the names of
        services, keeps applications apart, and serves their ports.
      - It needs the roles P(flotilla.cluster.docker#role) and P(flotilla.cluster.fleet#role) on the same host.
    options:
      network_enabled:
        description: >-
          Whether site.yml sets up the network, without which no application can be deployed. The default is true, unless
          docker is rootless.
        type: bool
      network_container_range:
        description: >-
          IPv4 range of containers' addresses. It cannot be changed later. The default is the range that the cluster has;
          a new one gets 10.68.0.0/14, or another private /14 if a machine has a route there.
        type: str
      network_subnet_size:
        description: >-
          Prefix length of each machine's part of that range. With the defaults there may be 1024 machines with 253
          containers each. It cannot be changed later.
        type: int
        default: 24
      network_service_range:
        description: >-
          IPv4 range of services' addresses, a /16. It cannot be changed later. The default is the range that the cluster
          has; a new one gets 10.67.0.0/16, or another private /16 if a machine has a route there.
        type: str
      network_address:
        description: >-
          IP address at which other machines reach this one; behind 1:1 NAT, the outer one. The default is that of
          fleet_public_ip.
        type: str
      network_port:
        description: >-
          UDP port of the tunnels, which the machines must reach at one another.
        type: int
        default: 51871
      network_incoming:
        description: >-
          Whether other machines can open a connection to this one. One machine of a cluster may be without, as behind a home
          router.
        type: bool
        default: true
      network_encryption:
        description: >-
          Whether traffic between machines is encrypted, by WireGuard. false uses VXLAN, for machines in a network that you
          trust. Set it for all machines.
        type: bool
        default: true
      network_ready_timeout:
        description: >-
          Seconds that a machine may take to join the network and to reach all others.
        type: int
        default: 60
