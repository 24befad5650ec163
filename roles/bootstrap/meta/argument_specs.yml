---
argument_specs:
  main:
    short_description: Check hosts and install what every role needs
    description:
      - Runs preflight checks on all hosts of the play and reports every problem before anything is changed, then installs
        packages.
      - Leaves what it found in C(__flotilla_look), which the other roles of this collection use instead of asking again.
    options:
      bootstrap_packages: &packages
        description: Further packages for the host. They are installed in one call with those that the roles need.
        type: list
        elements: str
        default: []
      bootstrap_package_names: &package_names
        description: >-
          Maps Debian 12 package names to those of a distribution that the roles do not know. Each value is a list of names,
          empty if no package is needed.
        type: dict
        default: {}
      bootstrap_apt_cache_valid: &apt_cache_valid
        description: Seconds after which apt's package lists are too old to install from.
        type: int
        default: 86400
      bootstrap_hostname: &hostname
        description: Host name to give the host. V("") keeps the current one.
        type: str
        default: ""
      bootstrap_address: &address
        description:
          - IP address at which other hosts reach this one. The addresses of all other roles default to it.
          - The default is C(ansible_host) or the name in the inventory where that is an IP address, else the address the host
            uses towards other networks.
        type: str
      bootstrap_etcd_group: &etcd_group
        description:
          - Inventory group of the etcd members. It must hold an odd number of hosts, unless C(etcd_allow_even) is true.
          - V("") skips the checks of its size.
        type: str
      bootstrap_check_roles: &check_roles
        description:
          - Roles of this collection whose variables are checked before anything is changed. Without that, a role at the end
            of a play would find a wrong value when the others are done.
        type: list
        elements: str
        default: [pki, etcd, docker, fleet]
      bootstrap_systems: &systems
        description: Operating systems to accept, the ID in os-release and a list of versions. An empty one accepts all. The
          default is those of docs/support.md.
        type: dict
      bootstrap_clock_tolerance: &clock_tolerance
        description:
          - Seconds that a host's clock may differ from the controller's. Certificates and logs need clocks that agree.
        type: int
        default: 5
      bootstrap_bundle: &bundle
        description:
          - For a host without a package manager, such as Flatcar and Fedora CoreOS, the bundle with Python and all other programs.
            It is an archive on the controller, or the folder that C(make bundle) has filled. "" takes the host's own packages.
          - Such a host also needs C(ansible_python_interpreter=/opt/flotilla/bundle/current/bin/python3).
        type: str
        default: ""
  check:
    short_description: Check hosts only
    description: What the main entry point does before its first change. Nothing is changed.
    options:
      bootstrap_hostname: *hostname
      bootstrap_address: *address
      bootstrap_etcd_group: *etcd_group
      bootstrap_check_roles: *check_roles
      bootstrap_systems: *systems
      bootstrap_clock_tolerance: *clock_tolerance
  packages:
    short_description: Install packages only (internal)
    description: Inspects the host unless that has been done in this play, and installs the packages that are missing.
    options:
      bootstrap_packages: *packages
      bootstrap_package_names: *package_names
      bootstrap_apt_cache_valid: *apt_cache_valid
  look:
    short_description: Inspect the host only (internal)
    description: Leaves what it found in C(__flotilla_look). Nothing is changed.
    options: {}
  bundle:
    short_description: Install the bundle only
    description: Needs no Python on the host. Without O(bootstrap_bundle) it does nothing.
    options:
      bootstrap_bundle: *bundle
  fetch_release:
    short_description: Download a release archive to the controller and verify it (internal)
    description:
      - For roles that install a program that is not packaged. Messages name the variables C(NAME_release_url) and
        C(NAME_release_sha256) of the role.
    options:
      bootstrap_release: &release
        description: The release.
        type: dict
        required: true
        options:
          name:
            description: Name of the program, with which the role's variables begin.
            type: str
            required: true
          version:
            description: Its version.
            type: str
            required: true
          url:
            description: URL of the archive, or its path on the controller.
            type: str
            required: true
          sha256:
            description: SHA-256 of the archive.
            type: str
            required: true
          archive:
            description: Where the controller keeps the archive.
            type: path
            required: true
          directory:
            description: Folder of the host that this version gets.
            type: path
            required: true
  install_release:
    short_description: Unpack a release that was fetched into a folder of its own (internal)
    description: The folder is created atomically.
    options:
      bootstrap_release: *release
  prune_versions:
    short_description: Remove versions of a program that are neither in use nor about to be (internal)
    description: For roles that keep each version in a folder of its own. Files and links beside them stay.
    options:
      bootstrap_versions:
        description: Where the versions are, and which to keep.
        type: dict
        required: true
        options:
          folder:
            description: Folder of the host that has a folder for each version, and nothing else.
            type: path
            required: true
          keep:
            description: Names of the versions to keep, as shell words.
            type: str
            required: true
