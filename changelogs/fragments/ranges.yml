security_fixes:
  - >-
    etcd - versions before 3.5.37, 3.6.18 and 3.7.5 may revoke short leases early and let a user go beyond its permissions. Plays and
    ``flotilla status`` now warn of them. The bundle has 3.6.18. Other new clusters get 3.6.17, the newest release whose checksums the
    collection has. To upgrade, run ``etcd_upgrade.yml`` with ``etcd_release_version=3.6.18`` and ``etcd_release_sha256`` from that
    release's ``SHA256SUMS``.
