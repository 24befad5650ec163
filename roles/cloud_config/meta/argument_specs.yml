---
argument_specs:
  main:
    short_description: What machines read at their first boot
    description:
      - Writes the documents from which a machine configures itself at its first boot, from the same inventory that plays
        use, or applies such a description to a running host.
    author:
      - flotilla.cluster contributors
    options:
      cloud_config_description:
        description: "Description of the machine: keys of a CoreOS cloud-config, and those that README.md lists beyond them."
        type: dict
        default: {}
      cloud_config_member:
        description: Whether the machine joins the inventory's cluster at its first boot, without a play.
        type: bool
        default: false
      cloud_config_discovery_url:
        description: URL of the etcd discovery service by which the members of a new cluster find each other. "" names all
          members instead.
        type: str
        default: ""
      cloud_config_discovery_renew:
        description: Whether to fetch a new token, to rebuild a cluster. Otherwise one is fetched once and kept.
        type: bool
        default: false
      cloud_config_discovery_ca:
        description: CA of the discovery service's certificate, a file on the controller. "" trusts the controller's own.
        type: str
        default: ""
      cloud_config_packages:
        description: Packages that the machine installs at its first boot. For a member that reads cloud-init's documents, the
          default is what etcd, docker and fleet need; apt then follows only the recommendations of packages in the section admin.
        type: list
        elements: str
      cloud_config_bundle_url:
        description:
          - For a member with Flatcar or Fedora CoreOS, the URL at which Ignition fetches the archive of C(bootstrap_bundle). It ends
            with the archive's own name. The document has its checksum, so any server will do.
        type: str
        default: ""
      cloud_config_format:
        description: "Dialect: coreos (CoreOS and Flatcar cloud-config), ignition, cloud-init."
        type: str
        choices: [coreos, ignition, cloud-init]
        default: cloud-init
      cloud_config_target:
        description: Where the documents go, for limits and encoding; module M(flotilla.cluster.cloud_config) lists all targets.
        type: str
        default: nocloud
      cloud_config_media:
        description: >-
          What to produce: documents in a directory, an ISO of them as well, or V(live), which applies the description to a
          running host.
        type: str
        choices: [directory, iso, live]
        default: directory
      cloud_config_server:
        description: Host on which documents are rendered.
        type: str
        default: localhost
      cloud_config_directory:
        description: Folder there that holds a folder for each machine. Private keys may be in it.
        type: path
      cloud_config_folder:
        description: Folder of this machine's documents.
        type: path
      cloud_config_mode:
        description: Mode of the documents. An HTTP server that serves them needs read access.
        type: str
        default: "0600"
      cloud_config_address:
        description: IP address at which other hosts reach the machine. The default is C(bootstrap_address).
        type: str
      cloud_config_addresses:
        description: >-
          Values of C($private_ipv4) and similar variables. The default is C(cloud_config_address) for both kinds of IPv4.
        type: dict
      cloud_config_allow_secrets:
        description: "Whether private keys may be in the documents: only where nobody but root on the machine can read them."
        type: bool
        default: false
      cloud_config_stub_url:
        description: URL of the full document. If set, the machine gets a stub that fetches it.
        type: str
        default: ""
      cloud_config_persistent:
        description: >-
          Whether settings of etcd2, fleet and so on survive a reboot of a running host. The original keeps them below /run.
        type: bool
        default: true
  many:
    short_description: Documents of many machines in one call
    description:
      - Renders the documents of all machines at once, a thousand in seconds. Descriptions, addresses, packages and folders are
        what the machines have in the inventory under the names of the main entry point's variables; a play's own are not seen.
      - Members are refused, because what they run is computed for one host at a time.
    options:
      cloud_config_machines:
        description: Names of the machines. The default is the group of machines.
        type: list
        elements: str
      cloud_config_format:
        description: "Dialect: coreos (CoreOS and Flatcar cloud-config), ignition, cloud-init."
        type: str
        choices: [coreos, ignition, cloud-init]
        default: cloud-init
      cloud_config_target:
        description: Where the documents go, for limits and encoding; module M(flotilla.cluster.cloud_config) lists all targets.
        type: str
        default: nocloud
      cloud_config_server:
        description: Host on which documents are rendered.
        type: str
        default: localhost
      cloud_config_directory:
        description: Folder there that holds a folder for each machine. Private keys may be in it.
        type: path
      cloud_config_mode:
        description: Mode of the documents. An HTTP server that serves them needs read access.
        type: str
        default: "0600"
      cloud_config_allow_secrets:
        description: "Whether private keys may be in the documents: only where nobody but root on the machine can read them."
        type: bool
        default: false
