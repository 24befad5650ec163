---
# URLs of the etcd members. The default is every member of the inventory's etcd group.
fleet_etcd_servers:

# Prefix of fleet's keys in etcd. Several fleets may share one etcd, each with a prefix of its own.
fleet_etcd_key_prefix: /_coreos.com/fleet/

# CA that signed the members' certificates.
fleet_etcd_cafile: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/etcd-client-ca.crt"

# Certificate that this machine presents to etcd.
fleet_etcd_certfile: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/etcd-client.crt"

# Key of that certificate.
fleet_etcd_keyfile: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/etcd-client.key"

# Whether each fleet component gets its own etcd user, which may write only its own keys. Enables etcd's authentication, so
# other clients of the same etcd need an account too. false disables it again.
fleet_etcd_auth: true

# Folder on the controller that keeps the users' passwords, one file (0600) each. The one in root is for etcdctl --user
# root and for modules.
fleet_etcd_auth_directory:

# Metadata of this machine, key to value, which units may ask for with MachineMetadata.
fleet_metadata: {}

# IP address of this machine that fleet shows.
fleet_public_ip:

# TTL of a machine's lease. When a machine is silent for this long, its units move.
fleet_agent_ttl: 5s

# When a machine that needs a reboot may reboot automatically, one machine of the cluster at a time, such as
# "Sun 02:00-04:00", in the machine's time zone. "" leaves reboots to you.
fleet_reboot_window: ""

# Address and port at which the API listens over TCP, for clients with a certificate. "" means the Unix socket only.
fleet_listen: ""

# Shell command that runs on one machine when a notice appears, and when it is resolved. It gets the text on standard input, one
# line per notice, and as JSON {"text": ...} in the variable FLEET_NOTICES. It runs as an unprivileged user.
fleet_notify_command: ""

# URL that the leading machine requests every minute, for a service that raises an alarm when the requests stop.
fleet_heartbeat_url: ""

# Further settings of fleet.conf, key to value.
fleet_extra_settings: {}

# Whether to provide what CoreOS unit files expect: its address in /etc/environment, a user core in the
# group docker, etcdctl's commands of the v2 API for all units, etcd2.service, curl, wget and ifconfig. Set it for all
# machines. docs/old-units.md describes the security impact.
fleet_coreos_compat: false

# Where fleet's Python libraries come from: the distribution's packages, or a virtual environment from the package index.
fleet_python: distribution

# Seconds that fleet may take to start and to show this machine.
fleet_ready_timeout: 60
