---
# Name of the cluster. It is part of the names of the CAs and of their folder.
pki_cluster: flotilla

# Folder on the controller that holds the CAs: <authority>.key (0600) and <authority>.crt.
# Keep it: hosts refuse the CAs from another folder.
pki_directory: "{{ inventory_dir | default(playbook_dir, true) }}/.pki/{{ pki_cluster }}"

# CAs to create, each with its own key.
pki_authorities:

# Passphrase that encrypts the CA keys and the cluster's other secrets. With "" the run's vault password does, if there is one.
pki_ca_passphrase: ""

# Texts that take the place of the files in pki_directory, by their names, such as etcd-users/root.
pki_secrets: {}

# Whether plays refuse to create or rotate secrets. By default they do in AWX and CI jobs, and with pki_secrets.
pki_read_only:

# Days that a new CA is valid.
pki_ca_days: 10950

# Days that a new certificate is valid, 2 to 365; it is backdated by one day, which counts.
pki_days: 365

# A play replaces a certificate with fewer days left than this. The default is 30, or a twelfth of pki_days if that is less.
pki_renew_days:

# Who renews certificates: machines, by themselves, when half of pki_days has passed; or controller, which does so in plays.
pki_renewal: machines

# TCP port at which etcd members renew the certificates of other machines.
pki_renewal_port: 2382

# Certificates issued before this time are replaced, as 2026-11-23T18:00:00Z in UTC. rotate_certs.yml sets it.
pki_reissue_before: ""

# Inventory group of the etcd members. Its hosts get certificates for etcd itself.
pki_etcd_group:

# IP addresses in the certificates of a host, besides the loopback ones.
pki_addresses:

# Names in the certificates of a host, besides "localhost".
pki_names:

# Certificates of a host. The keys of an entry are the options of
# flotilla.cluster.pki_request's `certificates`; sans, usages, owner, group and mode have defaults.
pki_certificates:

# Certificates of a host in addition to pki_certificates.
pki_extra_certificates: []

# System users that own keys, created if missing.
pki_users:

# Folder on the hosts.
pki_host_directory: "{{ lookup('flotilla.cluster.default_pki_directory') }}"

# Packages that pki_request needs on a host. They are installed when missing.
pki_packages: [python3-cryptography]

# Whether hosts may get a CA that is unrelated to the one they trust now.
pki_replace_authorities: false
