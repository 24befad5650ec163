---
# Inventory group of the members. One, three or five hosts.
etcd_group: etcd

# IP address at which other hosts reach this member. Set it in the inventory, as other members need it too.
etcd_address:

# Name of this member in the cluster.
etcd_name: "{{ inventory_hostname }}"

# Name of the cluster, used only when it is formed. Two clusters in one network need two names.
etcd_token: "{{ pki_cluster | default('flotilla') }}"

# How the members of a new cluster find each other: by the inventory (static), by a token (discovery), or by SRV records
# of a DNS domain (srv). It matters only until the cluster is formed.
etcd_bootstrap: static

# Discovery protocol: v2 is for members up to etcd 3.6, v3 for those from 3.6 on.
etcd_discovery_protocol: ""

# URL of a v2 discovery service, the part before the token. Role discovery runs a private one.
etcd_discovery_url: ""

# https:// URLs of the etcd that is the registry for v3 discovery.
etcd_discovery_endpoints: []

# A token for exactly this cluster: for v2 its URL, for v3 its 32 digits. "" fetches one when a cluster is formed.
etcd_discovery_token: ""

# File on the controller that keeps the token (0600) until the cluster is up and the token deleted.
etcd_discovery_token_file: "{{ inventory_dir | default(playbook_dir, true) }}/.discovery/{{ etcd_token }}.token"

# CA of the service's certificate, a file on the hosts. "" (v2 only) trusts what the hosts trust.
etcd_discovery_ca:

# Certificate that members present to the registry, a file on the hosts that the user etcd may read.
etcd_discovery_cert: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/etcd-server.crt"

# Key of that certificate.
etcd_discovery_key: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}/etcd-server.key"

# Domain whose records _etcd-server-ssl._tcp name the members. Their targets have to be names in the members' certificates.
etcd_discovery_srv: ""

# Whether an even number of members is accepted. It tolerates no more failures than a cluster with one member fewer.
etcd_allow_even: false

# Port for clients.
etcd_client_port: 2379

# Port for other members.
etcd_peer_port: 2380

# Port for metrics and health on 127.0.0.1, without TLS.
etcd_metrics_port: 2381

# Where the programs come from: the distribution's packages, or an archive of an etcd release. "auto" keeps what members
# have; for a new cluster it takes the release if a version or an archive is named, or its archive can be downloaded, else the
# distribution's packages.
etcd_source: auto

# Version of the release. "" keeps the one that members have; for a new cluster, and for etcd_upgrade.yml, it is the newest
# etcd 3.6 whose archives this collection knows.
etcd_release_version: ""

# Base URL of archives named v<version>/etcd-v<version>-linux-<architecture>.tar.gz.
etcd_release_mirror: https://storage.googleapis.com/etcd

# https:// URL of the release's .tar.gz, or the absolute path of one on the controller, in place of the mirror.
etcd_release_url: ""

# SHA-256 of that archive, in hexadecimal. "" is the one this collection knows.
etcd_release_sha256: ""

# Folder on the controller that keeps downloaded archives.
etcd_release_cache: ~/.cache/flotilla/etcd

# Data directory on the host, used only by this member.
etcd_data_dir: /var/lib/etcd

# Milliseconds between two heartbeats of the leader.
etcd_heartbeat_interval: 100

# Milliseconds without a heartbeat after which members elect a new leader.
etcd_election_timeout: 1000

# Database size, in bytes, above which the member refuses writes.
etcd_quota_backend_bytes: 2147483648

# How long old revisions of keys are kept, such as 30m; a number without a unit is hours.
etcd_auto_compaction_retention: 1h

# Minimum log level.
etcd_log_level: info

# Whether the v2 API is served alongside v3. etcd supports that up to 3.5.
etcd_enable_v2: false

# Further command-line options, as a map from name (without dashes) to value, for example {max-request-bytes: 3145728}. One that
# the version does not know is refused before any host is changed.
etcd_extra_flags: {}

# The etcd user that the role logs in as. "" means none, which works while authentication is off. The default is root once role
# fleet has created its password; members without authentication accept that too.
etcd_username:

# Password of that user.
etcd_password:

# Seconds that a member may take to start and to answer.
etcd_ready_timeout: 60

# Folder for snapshots on members. Each saves one a day in its subfolder daily.
etcd_backup_directory: /var/backups/flotilla/etcd

# How many snapshots are kept there, and how many daily ones.
etcd_backup_keep: 7

# Folder on the controller that gets a copy of snapshots. Unset, it is snapshots in pki_directory, if a play may write
# there. "" copies none.
etcd_backup_fetch_to:

# How many copies are kept there, 0 for all. Give each cluster a folder of its own.
etcd_backup_fetch_keep: 30

# Seconds that a snapshot may take.
etcd_backup_timeout: 600

# Maximum share of its quota that a database may use.
etcd_check_quota: 0.8

# Maximum share of the data disk that may be in use.
etcd_check_disk: 0.85

# Snapshot on the controller from which etcd_restore.yml restores the cluster.
etcd_restore_snapshot: ""

# Host whose member etcd_replace.yml replaces.
etcd_replace_host: ""

# Names of members that etcd_scale.yml removes. They are no longer in the group.
etcd_scale_remove: []

# Host from whose data etcd_recover.yml rebuilds the cluster.
etcd_recover_survivor: ""

# The value of etcd_token, to confirm that a playbook may replace data.
etcd_confirm: ""
