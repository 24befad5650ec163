---
argument_specs:
  main:
    short_description: Restrict the cluster's ports to its hosts
    description:
      - Loads an nftables table that refuses connections to the cluster's ports from anywhere but its hosts and the
        addresses that are named. All other traffic is left alone.
    options:
      firewall_enabled:
        description: Whether C(site.yml) sets up the firewall. A play that runs the role directly always does.
        type: bool
        default: false
      firewall_state:
        description: Whether the rules are installed.
        type: str
        choices: [present, absent]
        default: present
      firewall_allowed:
        description: Addresses and networks, besides the cluster's hosts, that may reach the ports.
        type: list
        elements: str
        default: []
      firewall_allow_controller:
        description:
          - Whether the address that Ansible's ssh connection comes from may reach them, too.
          - If it changes between runs, so do the rules; in that case list all its addresses in O(firewall_allowed).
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
        description: >-
          Published TCP ports of containers that nobody else may reach; "" for none. The default is the range from which the
          container engine picks ports for services without a fixed one.
        type: str
        default: 32768-60999
      firewall_packages:
        description: Packages of the distribution. They are installed when missing.
        type: list
        elements: str
        default: [nftables]
