---
argument_specs:
  main:
    short_description: Keep the cluster's ports for its hosts
    description:
      - Loads a table of nftables that refuses connections to the cluster's ports from anywhere but its hosts and the
        addresses that are named. All other traffic is left alone.
    options:
      firewall_enabled:
        description: Whether C(site.yml) sets up the firewall. A play that runs the role itself does in any case.
        type: bool
        default: false
      firewall_state:
        description: Whether the rules are there.
        type: str
        choices: [present, absent]
        default: present
      firewall_allowed:
        description: Addresses and networks, beside the cluster's hosts, that may reach the ports.
        type: list
        elements: str
        default: []
      firewall_allow_controller:
        description:
          - Whether the address that Ansible's ssh connection comes from may reach them, too.
          - If that is another one from run to run, so are the rules; name them all in O(firewall_allowed) then.
        type: bool
        default: true
      firewall_hosts:
        description:
          - Addresses of the cluster's hosts. The default is what the inventory says of all hosts of the groups etcd and
            machines.
        type: list
        elements: str
      firewall_ports:
        description: TCP ports that nobody else may reach. The default is those of etcd, and those of fleet's and docker's
          API if they have any.
        type: list
        elements: int
      firewall_container_ports:
        description: Published TCP ports of containers that nobody else may reach; "" for none. The default is where the engine chooses
          those of services without a port of their own.
        type: str
        default: 32768-60999
      firewall_packages:
        description: Packages of the distribution. They are installed when missing.
        type: list
        elements: str
        default: [nftables]
