#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: host_info
short_description: Read what a cluster has to know about a host (internal)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - Returns in one fast call what preflight checks and the roles of this collection need, and nothing else.
  - Nothing is changed on the host.
extends_documentation_fragment:
  - flotilla.cluster._attributes.info_module
  - flotilla.cluster._attributes
options:
  packages:
    description: Names of packages whose installed versions to return; V(*) stands for all that are installed.
    type: list
    elements: str
    default: []
  ports:
    description: Whether to return the listening ports.
    type: bool
    default: true
  look_at:
    description: Paths to look at, by names of your choice.
    type: dict
    default: {}
  seals:
    description: Notes of M(flotilla.cluster.pki_request) to compare with their files, by names of your choice.
    type: dict
    default: {}
  credentials:
    description: Returns what the host has of the cluster's secrets and certificates. O(settings) sets it.
    type: dict
    suboptions:
      directory:
        description: Folder of the host's certificates.
        type: path
        required: true
      etcd_port:
        description: Client port of the host's etcd member, at which root's password is tried. V(0) tries nothing.
        type: int
        default: 0
      root_password:
        description: The password of etcd's user root, as far as the controller knows it.
        type: str
        default: ''
  reveal_secrets:
    description:
      - Whether RV(host.credentials) has the secrets themselves, in place of their SHA-256.
      - The task must have C(no_log).
    type: bool
    default: false
  settings:
    description:
      - Whether to return, beside the host, what the variables of this collection's roles ask of it, for
        M(flotilla.cluster.cluster_plan). Then it is asked for everything that this one has to know, and the answer is
        not shown, as passwords are among the variables.
    type: bool
    default: false
  assumed:
    description:
      - With O(settings) what is assumed about a machine that cannot be asked, because it boots for the first
        time later.
    type: dict
  installed:
    description:
      - For the roles of this collection, results of tasks that have installed packages. The host is not asked; the
        answer is the one that they have registered before, with these packages.
    type: list
    elements: dict
  role:
    description: With O(settings) the role that asks. It is returned, to tell hosts that run it from others of the play.
    type: str
    default: ''
  asked_at:
    description: The controller's clock when it asks, in seconds since the epoch. It is returned, to compare clocks.
    type: float
notes:
  - Needs nothing but Python's standard library on the host. Run it as root, else it cannot tell who listens on a port.
seealso:
  - module: flotilla.cluster.host_service
"""

EXAMPLES = r"""
---
- name: Look at the host
  flotilla.cluster.host_info:
    packages: [docker.io, etcd-server]
  register: machine

- name: Show who listens
  ansible.builtin.debug:
    msg: "{{ machine.host.listening | map(attribute='port') | unique | sort }}"
"""

RETURN = r"""
host:
  description: The host.
  returned: success
  type: dict
  contains:
    os:
      description: Operating system, from os-release.
      type: dict
      contains:
        id:
          description: For example V(debian).
          type: str
        variant_id:
          description: For example V(coreos) with the id V(fedora); mostly empty.
          type: str
        version_id:
          description: For example V(12); empty for a release without number.
          type: str
        codename:
          description: For example V(bookworm); can be empty.
          type: str
        pretty_name:
          description: Name for people.
          type: str
    credentials:
      description:
        - What the host has of its cluster. C(secrets) maps names to lists of values, of which the first is in use;
          C(certificates) maps names to PEM texts; C(host_keys) has the fingerprints that a member renews certificates
          for (C(known)) or not (C(revoked)), the same by host (C(by_host)), and the names of the host's own
          certificates that are renewed (C(renewed)); C(root_login) is V(accepted), V(refused), V(disabled) or
          V(unknown).
      returned: with O(credentials)
      type: dict
    package_format:
      description: V(deb) on Debian and what derives from it, else V(rpm).
      type: str
    layout:
      description:
        - Where roles put programs. With C(below_opt) nothing is written below C(/usr). C(has_bundle) is whether
          M(flotilla.cluster.bundle) has installed one.
      type: dict
    folders:
      description: The folders C(commands), which has C(fleetctl), and C(library) of that layout.
      type: dict
    usr_read_only:
      description: Whether C(/usr) is mounted read-only, so that no package can be installed.
      type: bool
    bundled:
      description: The version of each Debian package that the host's bundle stands for.
      type: dict
    engines:
      description: Those of V(dockerd) and V(podman) that the host has.
      type: list
      elements: str
    arch:
      description: Architecture as the kernel names it, for example V(x86_64) or V(aarch64).
      type: str
    python:
      description: Version of the Python that runs modules.
      type: str
    system_python:
      description: Major and minor version of the Python that runs the cluster's daemons; V("") if it is not known.
      type: str
    python_lacks:
      description:
        - Those of C(cryptography) and C(requests) that this Python lacks, unless it is the distribution's.
      type: list
      elements: str
    machine_id:
      description: Content of C(/etc/machine-id); can be empty.
      type: str
    boot_id:
      description: Identity of this boot.
      type: str
    hostname:
      description: Name of the host as the kernel has it.
      type: str
    user_id:
      description: Id of the user as whom modules run; V(0) is root.
      type: int
    time:
      description: The host's clock at the end of the call, in seconds since the epoch.
      type: float
    ntp_synchronized:
      description: Whether the clock is synchronized; V(none) where that cannot be asked, as in most containers.
      type: bool
    addresses:
      description: All IPv4 and IPv6 addresses but loopback ones.
      type: list
      elements: str
    default_address:
      description: The address used towards other networks, IPv4 when there is one; empty without a default route.
      type: str
    interfaces:
      description: Names of interfaces and their addresses.
      type: dict
    networks:
      description: Networks that the host reaches in other ways than by its default route.
      type: list
      elements: dict
      sample: [{interface: eth0, network: 192.0.2.0/24}]
      contains:
        interface:
          description: Name of the interface.
          type: str
        network:
          description: The network, as its address and the length of its prefix.
          type: str
    client_address:
      description: Where the ssh connection comes from that runs this module; empty for other connections.
      type: str
    listening:
      description: Listening ports, sorted by protocol and port.
      returned: when O(ports=true)
      type: list
      elements: dict
      contains:
        proto:
          description: V(tcp) or V(udp).
          type: str
        address:
          description: Local address; V(0.0.0.0) or V(::) for all.
          type: str
        port:
          description: Local port.
          type: int
        pid:
          description: Process that holds the port; V(0) when it cannot be seen.
          type: int
        process:
          description: Name of that process.
          type: str
        unit:
          description: The systemd unit it belongs to; empty when there is none.
          type: str
    other_etcd:
      description:
        - What an C(etcd.service) holds that role P(flotilla.cluster.etcd#role) has not configured; empty when none runs
          or nothing is in it.
      returned: with O(ports)
      type: str
      sample: 12 keys
    packages:
      description: Installed versions of O(packages); those that are not installed are left out.
      type: dict
    paths:
      description: What is at the paths of O(look_at), by the same names.
      type: dict
      sample:
        etcd_data:
          kind: directory
          text: ''
          target: ''
    seals:
      description: The notes of O(seals), by the same names.
      type: dict
      sample:
        pki:
          wish: 3f1c
          until: 1798761600.0
          intact: true
    docker:
      description:
        - What the host has of docker, whether it runs or not.
        - C(in_use) says whether it had containers or a swarm before role P(flotilla.cluster.docker#role)
          came, and C(settings) what was in its C(daemon.json) then, with those values only that decide something.
        - C(snapshotter) says whether it uses containerd's image store, and C(snapshotter_setting) what C(daemon.json)
          says of that now. C(images) are listed only while it runs.
        - C(needs_iptables) says whether containers of applications run in a network that a docker before 28 has made.
      type: dict
      sample:
        containers: 2
        volumes: 1
        swarm: false
        in_use: true
        root: /srv/docker
        drivers: [overlay2]
        remapped: false
        snapshotter: false
        snapshotter_setting: null
        needs_iptables: false
        images: ["postgres:17"]
        flags: [containerd]
        settings:
          data-root: /srv/docker
    virtualization:
      description: What C(systemd-detect-virt) says; V(none) on bare metal.
      type: str
    users:
      description: Names of local users.
      type: list
      elements: str
    groups:
      description: Names of local groups.
      type: list
      elements: str
    login:
      description: Who logged in and became root by C(sudo); with O(settings) only if that takes no password.
      type: str
    sudo_password:
      description: Whether the user who logged in became root with a password.
      returned: with O(settings)
      type: bool
    init:
      description: V(systemd) when the host was booted with it, else the name of process 1.
      type: str
    memory_mb:
      description: Memory in MiB.
      type: int
    cpus:
      description: Number of processors.
      type: int
    apt_cache_age:
      description: Seconds since the package lists were updated; V(none) when there are none.
      type: int
    asked_at:
      description: The value of the option O(asked_at).
      type: float
settings:
  description: Values of the roles' variables by name.
  returned: with O(settings)
  type: dict
errors:
  description: What is wrong with these values by themselves, a list of sentences for each role.
  returned: with O(settings)
  type: dict
role:
  description: The value of O(role).
  returned: with O(settings)
  type: str
answered_at:
  description: The controller's clock when the host had answered, in seconds since the epoch.
  returned: with O(settings)
  type: float
"""

from ..module_utils._host.facts import read_host
from ..module_utils._secret_module import MASK, SecretModule


def main() -> None:
    """Run the module."""
    module = SecretModule(
        argument_spec={
            "packages": {"type": "list", "elements": "str", "default": []},
            "ports": {"type": "bool", "default": True},
            "look_at": {"type": "dict", "default": {}},
            "seals": {"type": "dict", "default": {}},
            "credentials": {
                "type": "dict",
                "options": {
                    "directory": {"type": "path", "required": True},
                    "etcd_port": {"type": "int", "default": 0},
                    # With no_log a truncated password of one letter would be masked in all facts.
                    "root_password": {"type": "str", "default": "", "no_log": False},
                },
            },
            "reveal_secrets": {"type": "bool", "default": False, "no_log": False},
            # the action's own
            "settings": {"type": "bool", "default": False},
            "assumed": {"type": "dict"},
            "installed": {"type": "list", "elements": "dict"},
            "role": {"type": "str", "default": ""},
            "asked_at": {"type": "float"},
        },
        supports_check_mode=True,
    )
    credentials = module.params["credentials"]
    module.hide(credentials=credentials and {**credentials, "root_password": MASK})
    if module.params["reveal_secrets"] and not module.no_log:
        module.fail_json(msg="reveal_secrets is true, and verbose output would show them: set no_log: true on the task")
    asked_at, reveal = module.params.pop("asked_at"), module.params.pop("reveal_secrets")
    module.params["credentials"] = credentials and {**credentials, "reveal": reveal}
    for name in ("settings", "assumed", "installed", "role"):
        module.params.pop(name)
    try:
        host = read_host(**module.params)
    except ValueError as error:
        module.fail_json(msg=str(error))
    module.exit_json(changed=False, host={**host, "asked_at": asked_at})


if __name__ == "__main__":
    main()
