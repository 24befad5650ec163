---
# Whether the rules are installed, or else removed.
firewall_enabled: true

# Addresses, networks and ranges such as 192.0.2.7-192.0.2.19 that may reach the ports, besides the cluster's hosts.
firewall_allowed: []

# Whether the address that Ansible's ssh connection comes from may reach firewall_ports, too.
firewall_allow_controller: true

# Addresses of the cluster's hosts. The default is all addresses of the hosts of the groups etcd and machines.
firewall_hosts:

# TCP ports of the hosts that nobody else may reach. The default is those of etcd and of the renewal of certificates.
firewall_ports:

# A range of TCP ports, such as 32768-60999, that is closed in addition to the ports of replicas; "" for none.
firewall_container_ports: ""
