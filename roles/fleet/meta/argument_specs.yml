---
argument_specs:
  main:
    short_description: The fleet daemon and its client
    description: Installs fleet on a machine and makes it part of the cluster that keeps its state in etcd.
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
        description: CA that signed the members' certificates. The default is C(etcd-client-ca.crt) in C(pki_host_directory).
        type: path
      fleet_etcd_certfile:
        description: Certificate that this machine presents to etcd. The default is C(etcd-client.crt) in C(pki_host_directory).
        type: path
      fleet_etcd_keyfile:
        description: Key of that certificate. The default is C(etcd-client.key) in C(pki_host_directory).
        type: path
      fleet_etcd_auth:
        description: >-
          Whether each fleet component gets its own etcd user, which may write only its own keys. Enables etcd's authentication,
          so other clients of the same etcd need an account too. false disables it again.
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
        description: IP address of this machine that fleet shows. The default is C(bootstrap_address).
        type: str
      fleet_agent_ttl:
        description: TTL of a machine's lease. When a machine is silent for this long, its units move.
        type: str
        default: 5s
      fleet_reboot_window:
        description: When a machine that needs a reboot may reboot automatically, one machine of the cluster at a time, such as
          C(Sun 02:00-04:00), in the machine's time zone. "" leaves reboots to you; on Flatcar and Fedora CoreOS it
          means any time, if no service has to stop and etcd has three members or more.
        type: str
        default: ""
      fleet_listen:
        description: >-
          Address and port at which the API listens with TLS, such as V(0.0.0.0:49153), for clients with an access key or a
          certificate. "" means the Unix socket only.
        type: str
        default: ''
      fleet_notify_command:
        description: >-
          Shell command that runs on one machine when a notice appears, and when it is resolved. It gets the text on standard
          input, one line per notice, and as JSON {"text": ...} in the variable FLEET_NOTICES. It runs as an unprivileged user.
        type: str
        default: ''
        no_log: true
      fleet_heartbeat_url:
        description: >-
          URL that the leading machine requests every minute, for a service that raises an alarm when the requests stop.
        type: str
        default: ''
        no_log: true
      fleet_extra_settings:
        description: Further settings of fleet.conf, key to value, such as verbosity or disable_engine.
        type: dict
        default: {}
      fleet_coreos_compat:
        description: >-
          Whether to provide what CoreOS unit files expect: its address in /etc/environment, a user core in
          the group docker, etcdctl's commands of the v2 API for all units, etcd2.service, curl, wget and ifconfig. Set it for
          all machines. docs/old-units.md describes the security impact.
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
      fleet_ready_timeout:
        description: Seconds that fleet may take to start and to show this machine.
        type: int
        default: 60
