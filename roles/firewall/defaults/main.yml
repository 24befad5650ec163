---
# Whether site.yml sets up the firewall. A play that runs the role directly always does.
firewall_enabled: false

# Whether the rules are installed.
firewall_state: present

# Addresses and networks, besides the cluster's hosts, that may reach the ports.
firewall_allowed: []

# Whether the address that Ansible's ssh connection comes from may reach them, too.
firewall_allow_controller: true

# Addresses of the cluster's hosts. The default is what the inventory says of all hosts of the groups etcd and machines.
firewall_hosts:

# TCP ports that nobody else may reach. The default is those of etcd, and those of fleet's and docker's API if they have any.
firewall_ports:

# Published TCP ports of containers that nobody else may reach; "" for none. The default is the range from which the container
# engine picks ports for services without a fixed one.
firewall_container_ports: 32768-60999

# Packages of the distribution. They are installed when missing.
firewall_packages: [nftables]
