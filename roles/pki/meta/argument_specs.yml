---
argument_specs:
  main:
    short_description: Keys and certificates of a cluster
    description:
      - Creates certificate authorities (CAs) on the controller and keys on the hosts, issues certificates, and renews those
        that are about to expire.
    author:
      - flotilla.cluster contributors
    options:
      pki_cluster:
        description: Name of the cluster. It is part of the names of the CAs and of their folder.
        type: str
        default: flotilla
      pki_directory:
        description: 'Folder on the controller that holds the CAs: <authority>.key (0600) and <authority>.crt.
          Keep it: hosts refuse the CAs from another folder.'
        type: path
      pki_authorities:
        description: CAs to create, each with its own key.
        type: list
        elements: str
      pki_ca_passphrase:
        description: Passphrase that encrypts the CA keys and the cluster's other secrets. With "" the run's vault
          password does, if there is one.
        type: str
        no_log: true
        default: ''
      pki_secrets:
        description: Texts that take the place of the files in O(pki_directory), by their names, such as
          C(etcd-users/root).
        type: dict
        default: {}
      pki_read_only:
        description: Whether plays refuse to create or rotate secrets. By default they do in AWX and CI jobs, which lose
          their checkout, and with O(pki_secrets).
        type: bool
      pki_ca_days:
        description: Days that a new CA is valid.
        type: int
        default: 10950
      pki_days:
        description: Days that a new certificate is valid, 2 to 365; it is backdated by one day, which counts.
        type: int
        default: 365
      pki_renew_days:
        description: A play replaces a certificate with fewer days left than this. The default is 30, or a twelfth of O(pki_days)
          if that is less.
        type: int
      pki_renewal:
        description: Who renews certificates. V(machines) do so by themselves when half of O(pki_days) has passed; V(controller)
          does so in plays.
        type: str
        choices:
          - machines
          - controller
        default: machines
      pki_renewal_port:
        description: TCP port at which etcd members renew the certificates of other machines.
        type: int
        default: 2382
      pki_reissue_before:
        description: Certificates issued before this time are replaced, as 2026-11-23T18:00:00Z in UTC. rotate_certs.yml
          sets it.
        type: str
        default: ''
      pki_etcd_group:
        description: Inventory group of the etcd members. Its hosts get certificates for etcd itself.
        type: str
      pki_addresses:
        description: IP addresses in the certificates of a host, besides the loopback ones.
        type: list
        elements: str
      pki_names:
        description: Names in the certificates of a host, besides "localhost".
        type: list
        elements: str
      pki_certificates:
        description: Certificates of a host. The keys of an entry are the options of flotilla.cluster.pki_request's `certificates`;
          sans, usages, owner, group and mode have defaults.
        type: list
        elements: dict
        options:
          name:
            description: Name of the pair of files.
            type: str
            required: true
          authority:
            description: CA that signs it, one of O(pki_authorities).
            type: str
            required: true
          common_name:
            description: Common name, at most 64 characters; "" for none.
            type: str
            required: true
          organizations:
            description: Organizations of the subject, such as V(fleet:view) for a client of the fleet API.
            type: list
            elements: str
          sans:
            description: IP addresses and DNS names. The default is all of the host's.
            type: list
            elements: str
          usages:
            description: Extended key usages. The default is clientAuth.
            type: list
            elements: str
            choices:
              - clientAuth
              - serverAuth
          owner:
            description: Owner of the key. The default is the user as whom the role runs.
            type: str
          group:
            description: Group of the key. The default is that user's.
            type: str
          mode:
            description: Mode of the key as an octal number. The default is 0400.
            type: str
          signs:
            description: Whether it is an intermediate CA, which signs host certificates. The default is false.
            type: bool
          lasting:
            description: Whether it expires with its CA, for a service that reads it only when it starts. The default is
              false.
            type: bool
      pki_extra_certificates:
        description: Certificates of a host in addition to pki_certificates.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name of the pair of files.
            type: str
            required: true
          authority:
            description: CA that signs it, one of O(pki_authorities).
            type: str
            required: true
          common_name:
            description: Common name, at most 64 characters; "" for none.
            type: str
            required: true
          organizations:
            description: Organizations of the subject, such as V(fleet:view) for a client of the fleet API.
            type: list
            elements: str
          sans:
            description: IP addresses and DNS names. The default is all of the host's.
            type: list
            elements: str
          usages:
            description: Extended key usages. The default is clientAuth.
            type: list
            elements: str
            choices:
              - clientAuth
              - serverAuth
          owner:
            description: Owner of the key. The default is the user as whom the role runs.
            type: str
          group:
            description: Group of the key. The default is that user's.
            type: str
          mode:
            description: Mode of the key as an octal number. The default is 0400.
            type: str
          signs:
            description: Whether it is an intermediate CA, which signs host certificates. The default is false.
            type: bool
          lasting:
            description: Whether it expires with its CA, for a service that reads it only when it starts. The default is
              false.
            type: bool
      pki_users:
        description: System users that own keys, created if missing.
        type: list
        elements: dict
        options:
          name:
            description: Name of the user.
            type: str
            required: true
          group:
            description: Primary group.
            type: str
          home:
            description: Home directory.
            type: str
          shell:
            description: Login shell.
            type: str
      pki_host_directory:
        description:
          - Folder on the hosts. The default is C(/etc/flotilla/pki).
          - All roles and playbooks look there; in your own tasks, pass the paths to modules.
        type: path
      pki_packages:
        description: Packages that pki_request needs on a host. They are installed when missing.
        type: list
        elements: str
        default:
          - python3-cryptography
      pki_replace_authorities:
        description: Whether hosts may get a CA that is unrelated to the one they trust now, and new keys.
        type: bool
        default: false
