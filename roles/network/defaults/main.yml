---
# Whether site.yml sets up the network, without which no application can be deployed. The default is true, unless docker is
# rootless.
network_enabled:

# IPv4 range of containers' addresses. It cannot be changed later. The default is the range that the cluster has; a new one
# gets 10.68.0.0/14, or another private /14 if a machine has a route there.
network_container_range:

# Prefix length of each machine's part of that range. With the defaults there may be 1024 machines with 253 containers each. It
# cannot be changed later.
network_subnet_size: 24

# IPv4 range of services' addresses, a /16. It cannot be changed later. The default is the range that the cluster has; a new
# one gets 10.67.0.0/16, or another private /16 if a machine has a route there.
network_service_range:

# IP address at which other machines reach this one; behind 1:1 NAT, the outer one. The default is that of fleet_public_ip.
network_address:

# UDP port of the tunnels, which the machines must reach at one another.
network_port: 51871

# Whether other machines can open a connection to this one. One machine of a cluster may be without, as behind a home router.
network_incoming: true

# Whether traffic between machines is encrypted, by WireGuard. false uses VXLAN, for machines in a network that you trust. Set
# it for all machines.
network_encryption: true

# Seconds that a machine may take to join the network and to reach all others.
network_ready_timeout: 60
