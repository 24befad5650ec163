---
# Three machines of your own. Copy this file into your project, put in names and addresses, and run:
#   ansible-playbook -i hosts.yml flotilla.cluster.site
# ssh must get in as root, or as a user with sudo (ansible_user, ansible_become: true below).
all:
  vars:
    ansible_user: admin
    ansible_become: true

    # The variables that matter most, with their defaults. Each role's README has all of them.
    # Name of the cluster; the authorities are kept in .pki/<name> beside this file: back that folder up.
    pki_cluster: flotilla
    # Encrypts the authorities' keys. Put it into a vault: ansible-vault encrypt_string
    pki_ca_passphrase: ""
    # etcd of a new cluster: "release", "distribution", or "auto": the newest 3.6 if its archive can be had, else the packages.
    etcd_source: auto
    # "" keeps what members have; a new cluster gets the newest 3.6 that this collection knows the sum of.
    etcd_release_version: ""
    # An archive of a release, by https:// or by its path on this computer, with its SHA-256. "" takes it from etcd_release_mirror.
    etcd_release_url: ""
    etcd_release_sha256: ""
    # Keys of /etc/docker/daemon.json, merged with the role's own.
    docker_daemon: {}
    # How long a machine may be silent before its units move to others.
    fleet_agent_ttl: 5s
    # Address and port for the fleet API over TCP, for clients with a certificate, such as 192.0.2.11:49153.
    fleet_listen: ""
  children:
    # Members of etcd: one, three or five.
    etcd:
      hosts:
        core-01:
          ansible_host: 192.0.2.11
        core-02:
          ansible_host: 192.0.2.12
        core-03:
          ansible_host: 192.0.2.13
          # where ssh and the cluster use different networks
          bootstrap_address: 198.51.100.13
    # Machines that run units, with docker and fleet. They may be others than the members.
    machines:
      hosts:
        core-01:
          fleet_metadata: {rack: r1}
        core-02:
          fleet_metadata: {rack: r2}
        core-03:
          fleet_metadata: {rack: r2}
