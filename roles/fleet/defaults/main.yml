---
# URLs of the etcd members. The default is every member of the inventory's etcd group.
fleet_etcd_servers:

# Prefix of fleet's keys in etcd. Several fleets may share one etcd, each with a prefix of its own.
fleet_etcd_key_prefix: /_coreos.com/fleet/

# Authority that signed the members' certificates.
fleet_etcd_cafile: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/etcd-client-ca.crt"

# Certificate that this machine shows to etcd.
fleet_etcd_certfile: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/etcd-client.crt"

# Key of that certificate.
fleet_etcd_keyfile: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/etcd-client.key"

# Whether etcd knows the parts of fleet as users of its own, each of which may write only its own keys. Switches etcd's
# authentication on; other users of the same etcd need an account then, too. With false it is switched off again.
fleet_etcd_auth: true

# Folder on the controller that keeps the users' passwords, one file (0600) each. The one in root is for etcdctl --user
# root and for modules.
fleet_etcd_auth_directory:

# Metadata of this machine, key to value, which units may ask for with MachineMetadata.
fleet_metadata: {}

# IP address of this machine that fleet shows.
fleet_public_ip:

# How long a machine that says nothing counts as alive. Its units move after that.
fleet_agent_ttl: 5s

# Seconds between two looks of the engine at everything, besides reacting to each change. Leadership lasts five of them.
fleet_engine_reconcile_interval: 2.0

# Whether this machine leaves scheduling to others.
fleet_disable_engine: false

# When a machine that asks for a reboot may do so by itself, one machine of the cluster at a time, such as
# "Sun 02:00-04:00", in the machine's own time. "" leaves reboots to you.
fleet_reboot_window: ""

# Whether fleetd logs details.
fleet_debug: false

# Address and port at which the API listens over TCP, for clients with a certificate. "" leaves it to the Unix socket.
fleet_listen: ""

# Authority whose clients may use the API over TCP.
fleet_listen_cafile: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/fleet-api-ca.crt"

# Certificate of the API.
fleet_listen_certfile: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/fleet-api.crt"

# Key of the API's certificate.
fleet_listen_keyfile: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/fleet-api.key"

# What a shell runs on one machine when something new needs attention, and when that is over. The text is its standard
# input, a line each, and as JSON {"text": ...} in the variable FLEET_NOTICES. It runs as a user without rights.
fleet_notify_command: ""

# Further settings of fleet.conf, key to value.
fleet_extra_settings: {}

# Whether the machine has what unit files of CoreOS's days expect: its address in /etc/environment, a user core in the
# group docker, etcdctl's commands of the v2 API for all units, etcd2.service, curl, wget and ifconfig. Set it for all
# machines. docs/old-units.md says what it opens.
fleet_coreos_compat: false

# Where fleet's Python libraries come from: the distribution's packages, or a virtual environment from the package index.
fleet_python: distribution

# Packages of the distribution. They are installed when missing.
fleet_packages:

# Seconds that fleet may take to start and to show this machine.
fleet_ready_timeout: 60
