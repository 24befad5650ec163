---
argument_specs:
  main:
    short_description: Restrict the cluster's ports to its hosts
    description:
      - Loads an nftables table that refuses connections to the cluster's ports from anywhere but its hosts and the
        addresses that are named. All other traffic is left alone.
    options:
      firewall_enabled:
        description: Whether the rules are installed, or else removed.
        type: bool
        default: true
      firewall_allowed:
        description: >-
          Addresses, networks and ranges such as 192.0.2.7-192.0.2.19 that may reach the ports, besides the cluster's hosts.
        type: list
        elements: str
        default: []
      firewall_allow_controller:
        description:
          - Whether the address that Ansible's ssh connection comes from may reach O(firewall_ports), too.
          - If it changes between runs, so do the rules; in that case switch this off.
        type: bool
        default: true
      firewall_hosts:
        description:
          - Addresses of the cluster's hosts. The default is all addresses of the hosts of the groups etcd and machines.
        type: list
        elements: str
      firewall_ports:
        description: TCP ports of the hosts that nobody else may reach. The default is those of etcd and of the renewal of
          certificates.
        type: list
        elements: int
      firewall_container_ports:
        description: >-
          A range of TCP ports, such as 32768-60999, that is closed in addition to the ports of replicas; "" for none.
        type: str
        default: ""
