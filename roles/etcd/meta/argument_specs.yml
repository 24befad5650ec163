---
argument_specs:
  main:
    short_description: An etcd cluster with mutual TLS
    description:
      - Forms an etcd cluster from the hosts of a group, keeps its members as described, and restarts them one at a time.
    author:
      - flotilla.cluster contributors
    options:
      etcd_group:
        description: Inventory group of the members. One, three or five hosts.
        type: str
        default: etcd
      etcd_address:
        description: IP address at which other hosts reach this member. Set it in the inventory, as other members
          need it too. The default is C(bootstrap_address).
        type: str
      etcd_name:
        description: Name of this member in the cluster.
        type: str
      etcd_token:
        description: Name of the etcd cluster, used only when it is formed. The default is C(pki_cluster).
        type: str
      etcd_bootstrap:
        description: 'How the members of a new cluster find each other: by the inventory (static), by a token (discovery),
          or by SRV records of a DNS domain (srv). It matters only until the cluster is formed.'
        type: str
        choices:
          - static
          - discovery
          - srv
        default: static
      etcd_discovery_protocol:
        description: 'Discovery protocol: v2 is for members up to etcd 3.6, v3 for those from 3.6 on. The default is v3
          for a release from 3.6 on, unless only etcd_discovery_url names a service, else v2.'
        type: str
        choices:
          - ''
          - v2
          - v3
        default: ''
      etcd_discovery_url:
        description: URL of a v2 discovery service, the part before the token. Role discovery runs a private one.
        type: str
        default: ''
      etcd_discovery_endpoints:
        description: https:// URLs of the etcd that is the registry for v3 discovery.
        type: list
        elements: str
        default: []
      etcd_discovery_token:
        description: 'A token for exactly this cluster: for v2 its URL, for v3 its 32 digits. "" fetches one when a cluster
          is formed.'
        type: str
        default: ''
        no_log: true
      etcd_discovery_token_file:
        description: File on the controller that keeps the token (0600) until the cluster is up and the token deleted.
        type: path
      etcd_discovery_ca:
        description: CA of the service's certificate, a file on the hosts. "" (v2 only) trusts what the hosts trust.
          The default is that of the cluster's clients for v3, else "".
        type: str
      etcd_discovery_cert:
        description: Certificate that members present to the registry, a file on the hosts that the user etcd may read.
        type: path
      etcd_discovery_key:
        description: Key of that certificate.
        type: path
        no_log: false
      etcd_discovery_srv:
        description: Domain whose records _etcd-server-ssl._tcp name the members. Their targets have to be names in the
          members' certificates.
        type: str
        default: ''
      etcd_allow_even:
        description: >-
          Whether an even number of members is accepted. It tolerates no more failures than a cluster with one member fewer.
        type: bool
        default: false
      etcd_client_port:
        description: Port for clients.
        type: int
        default: 2379
      etcd_peer_port:
        description: Port for other members.
        type: int
        default: 2380
      etcd_metrics_port:
        description: Port for metrics and health on 127.0.0.1, without TLS.
        type: int
        default: 2381
      etcd_source:
        description: 'Where the programs come from: the distribution''s packages, or an archive of an etcd release. "auto"
          keeps what members have; a new cluster gets the release, and the play stops before any change if that cannot be
          downloaded. Members with the bundle get its etcd, and those with etcd_enable_v2 the distribution''s.'
        type: str
        choices:
          - auto
          - distribution
          - release
        default: auto
      etcd_release_version:
        description: Version of the release. "" keeps the one that members have; for a new cluster, and for etcd_upgrade.yml,
          it is the newest etcd 3.6 whose archives this collection knows.
        type: str
        default: ''
      etcd_release_mirror:
        description: Base URL of archives named v<version>/etcd-v<version>-linux-<architecture>.tar.gz.
        type: str
        default: https://storage.googleapis.com/etcd
      etcd_release_url:
        description: https:// URL of the release's .tar.gz, or the absolute path of one on the controller, in place of
          the mirror. In the documents of a first boot a path is one on the machine.
        type: str
        default: ''
      etcd_release_sha256:
        description: SHA-256 of that archive, in hexadecimal. "" is the one this collection knows.
        type: str
        default: ''
      etcd_release_cache:
        description: Folder on the controller that keeps downloaded archives.
        type: path
        default: ~/.cache/flotilla/etcd
      etcd_data_dir:
        description: Data directory on the host, used only by this member.
        type: path
        default: /var/lib/etcd
      etcd_heartbeat_interval:
        description: Milliseconds between two heartbeats of the leader.
        type: int
        default: 100
      etcd_election_timeout:
        description: Milliseconds without a heartbeat after which members elect a new leader.
        type: int
        default: 1000
      etcd_quota_backend_bytes:
        description: Database size, in bytes, above which the member refuses writes.
        type: int
        default: 2147483648
      etcd_auto_compaction_retention:
        description: How long old revisions of keys are kept, such as 30m; a number without a unit is hours.
        type: str
        default: 1h
      etcd_log_level:
        description: Minimum log level.
        type: str
        choices:
          - debug
          - info
          - warn
          - error
        default: info
      etcd_enable_v2:
        description: Whether the v2 API is served alongside v3. etcd supports that up to 3.5.
        type: bool
        default: false
      etcd_extra_flags:
        description: >-
          Further command-line options, as a map from name (without dashes) to value, for example {max-request-bytes: 3145728}.
          One that the version does not know is refused before any host is changed.
        type: dict
        default: {}
      etcd_username:
        description: >-
          The etcd user that the role logs in as. "" means none, which works while authentication is off. The default is root
          once role fleet has created its password; members without authentication accept that too.
        type: str
      etcd_password:
        description: Password of that user.
        type: str
        no_log: true
      etcd_ready_timeout:
        description: Seconds that a member may take to start and to answer.
        type: int
        default: 60
      etcd_backup_directory:
        description: Folder for snapshots on members. Each saves one a day in its subfolder daily.
        type: path
        default: /var/backups/flotilla/etcd
      etcd_backup_keep:
        description: How many snapshots are kept there, and how many daily ones.
        type: int
        default: 7
      etcd_backup_fetch_to:
        description: 'Folder on the controller that gets a copy of snapshots; a relative path begins where ansible-playbook is
          called. Unset, it is the folder snapshots in pki_directory, if a play may write there. "" copies none.'
        type: str
      etcd_backup_fetch_keep:
        description: How many copies are kept there, 0 for all. Give each cluster a folder of its own.
        type: int
        default: 30
      etcd_backup_timeout:
        description: Seconds that a snapshot may take.
        type: int
        default: 600
      etcd_check_quota:
        description: Maximum share of its quota that a database may use.
        type: float
        default: 0.8
      etcd_check_disk:
        description: Maximum share of the data disk that may be in use.
        type: float
        default: 0.85
      etcd_restore_snapshot:
        description: Snapshot on the controller from which etcd_restore.yml restores the cluster. A relative path begins where
          ansible-playbook is called.
        type: str
        default: ''
      etcd_restore_bump_revision:
        description: >-
          Whether a restore bumps the revision, so that no client mistakes an old one for new. If unset, it does so where etcd's
          tools support it; Debian's etcd 3.4 does not.
        type: bool
      etcd_replace_host:
        description: Host whose member etcd_replace.yml replaces.
        type: str
        default: ''
      etcd_scale_remove:
        description: Names of members that etcd_scale.yml removes. They are no longer in the group.
        type: list
        elements: str
        default: []
      etcd_recover_survivor:
        description: Host from whose data etcd_recover.yml rebuilds the cluster.
        type: str
        default: ''
      etcd_confirm:
        description: The value of etcd_token, to confirm that a playbook may replace data.
        type: str
        default: ''
  fetch:
    short_description: Download a release of etcd to the controller and verify it (internal)
    description:
      - Changes nothing on hosts. Run it first, and a play stops before any change when the release cannot be downloaded or
        fails verification.
    author:
      - flotilla.cluster contributors
    options:
      etcd_group:
        description: Inventory group of the members. One, three or five hosts.
        type: str
        default: etcd
      etcd_release_version:
        description: Version of the release. "" keeps the one that members have; for a new cluster, and for etcd_upgrade.yml,
          it is the newest etcd 3.6 whose archives this collection knows.
        type: str
        default: ''
      etcd_release_mirror:
        description: Base URL of archives named v<version>/etcd-v<version>-linux-<architecture>.tar.gz.
        type: str
        default: https://storage.googleapis.com/etcd
      etcd_release_url:
        description: https:// URL of the release's .tar.gz, or the absolute path of one on the controller, in place of
          the mirror. In the documents of a first boot a path is one on the machine.
        type: str
        default: ''
      etcd_release_sha256:
        description: SHA-256 of that archive, in hexadecimal. "" is the one this collection knows.
        type: str
        default: ''
      etcd_release_cache:
        description: Folder on the controller that keeps downloaded archives.
        type: path
        default: ~/.cache/flotilla/etcd
