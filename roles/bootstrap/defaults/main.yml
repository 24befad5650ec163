---
# Further packages for the host.
bootstrap_packages: []

# What packages of Debian 12 are called on the host, as {etcd-server: [etcd]}, for a distribution that roles do not know.
bootstrap_package_names: {}

# Seconds after which apt's package lists are too old to install from.
bootstrap_apt_cache_valid: 86400

# Host name to give the host. "" keeps the current one.
bootstrap_hostname: ""

# IP address at which other hosts reach this one.
bootstrap_address:

# Inventory group of the etcd members. "" skips the checks of its size.
bootstrap_etcd_group:

# Roles whose variables are checked before anything is changed; missing roles of this collection are skipped.
bootstrap_check_roles: [pki, etcd, docker, fleet]

# Operating systems to accept: the ID in os-release and its versions. An empty one accepts all. The default is those of docs/support.md.
bootstrap_systems:

# Seconds that a host's clock may differ from the controller's.
bootstrap_clock_tolerance: 5

# The bundle for a host without a package manager: its archive on the controller, or the folder that "make bundle" has filled.
bootstrap_bundle: ""
