---
argument_specs:
  main:
    short_description: The fleet daemon and its client
    description: Installs fleet on a machine and makes it part of the cluster that keeps its state in etcd.
    version_added: 1.0.0
    author:
      - flotilla.cluster contributors
    options:
      fleet_etcd_servers:
        description: URLs of the etcd members. The default is every member of the inventory's etcd group.
        type: list
        elements: str
      fleet_etcd_key_prefix:
        description: Prefix of fleet's keys in etcd. Several fleets may share one etcd, each with a prefix of its own.
        type: str
        default: /_coreos.com/fleet/
      fleet_etcd_cafile:
        description: Authority that signed the members' certificates. The default is C(etcd-client-ca.crt) in C(pki_host_directory).
        type: path
      fleet_etcd_certfile:
        description: Certificate that this machine shows to etcd. The default is C(etcd-client.crt) in C(pki_host_directory).
        type: path
      fleet_etcd_keyfile:
        description: Key of that certificate. The default is C(etcd-client.key) in C(pki_host_directory).
        type: path
      fleet_etcd_auth:
        description: Whether etcd knows the parts of fleet as users of its own, each of which may write only its own
          keys. Switches etcd's authentication on; other users of the same etcd need an account then, too. With false it
          is switched off again.
        type: bool
        default: true
      fleet_etcd_auth_directory:
        description: Folder on the controller that keeps the users' passwords, one file (0600) each. The one in root is for
          etcdctl --user root and for modules.
        type: path
      fleet_metadata:
        description: Metadata of this machine, key to value, which units may ask for with MachineMetadata.
        type: dict
        default: {}
      fleet_public_ip:
        description: IP address of this machine that fleet shows.
        type: str
      fleet_agent_ttl:
        description: How long a machine that says nothing counts as alive. Its units move after that.
        type: str
        default: 5s
      fleet_engine_reconcile_interval:
        description: Seconds between two looks of the engine at everything, besides reacting to each change. Leadership
          lasts five of them.
        type: float
        default: 2.0
      fleet_disable_engine:
        description: Whether this machine leaves scheduling to others.
        type: bool
        default: false
      fleet_reboot_window:
        description: When a machine that asks for a reboot may do so by itself, one machine of the cluster at a time, such as
          C(Sun 02:00-04:00), in the machine's own time. "" leaves reboots to you.
        type: str
        default: ""
      fleet_debug:
        description: Whether fleetd logs details.
        type: bool
        default: false
      fleet_listen:
        description: Address and port at which the API listens over TCP, for clients with a certificate. "" leaves it
          to the Unix socket.
        type: str
        default: ''
      fleet_listen_cafile:
        description: Authority whose clients may use the API over TCP. The default is C(fleet-api-ca.crt) in C(pki_host_directory).
        type: path
      fleet_listen_certfile:
        description: Certificate of the API. The default is C(fleet-api.crt) in C(pki_host_directory).
        type: path
      fleet_listen_keyfile:
        description: Key of the API's certificate. The default is C(fleet-api.key) in C(pki_host_directory).
        type: path
      fleet_notify_command:
        description: >-
          What a shell runs on one machine when something new needs attention, and when that is over. The text is its
          standard input, a line each, and as JSON {"text": ...} in the variable FLEET_NOTICES. It runs as a user without
          rights.
        type: str
        default: ''
        no_log: true
      fleet_extra_settings:
        description: Further settings of fleet.conf, key to value.
        type: dict
        default: {}
      fleet_coreos_compat:
        description: >-
          Whether the machine has what unit files of CoreOS's days expect: its address in /etc/environment, a user core in
          the group docker, etcdctl's commands of the v2 API for all units, etcd2.service, curl, wget and ifconfig. Set it for
          all machines. docs/old-units.md says what it opens.
        type: bool
        default: false
      fleet_python:
        description: 'Where fleet''s Python libraries come from: the distribution''s packages, or a virtual environment
          from the package index.'
        type: str
        choices:
          - distribution
          - venv
        default: distribution
      fleet_packages:
        description: Packages of the distribution. They are installed when missing.
        type: list
        elements: str
      fleet_ready_timeout:
        description: Seconds that fleet may take to start and to show this machine.
        type: int
        default: 60
