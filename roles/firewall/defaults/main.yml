---
# Whether site.yml sets up the firewall. A play that runs the role itself does in any case.
firewall_enabled: false

# Whether the rules are there.
firewall_state: present

# Addresses and networks, beside the cluster's hosts, that may reach the ports.
firewall_allowed: []

# Whether the address that Ansible's ssh connection comes from may reach them, too.
firewall_allow_controller: true

# Addresses of the cluster's hosts. The default is what the inventory says of all hosts of the groups etcd and machines.
firewall_hosts:

# TCP ports that nobody else may reach. The default is those of etcd, and those of fleet's and docker's API if they have any.
firewall_ports:

# Published TCP ports of containers that nobody else may reach; "" for none. The default is where the engine chooses
# those of services without a port of their own.
firewall_container_ports: 32768-60999

# Packages of the distribution. They are installed when missing.
firewall_packages: [nftables]
