# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations


class ModuleDocFragment:
    # The description of a service, as module_utils/_host/spec.py checks it.
    DOCUMENTATION = r"""
options:
  name:
    description:
      - Name of the systemd unit, for example V(etcd.service).
      - Exactly one of O(name) and O(services) is needed.
    type: str
  groups: &groups
    description: System groups that have to exist.
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: Name of the group.
        type: str
        required: true
  users: &users
    description:
      - System users that have to exist.
      - A user that exists keeps its home, shell and primary group; missing supplementary groups are added.
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: Name of the user.
        type: str
        required: true
      group:
        description: Primary group. Defaults to the name of the user.
        type: str
      home:
        description: Home directory. It is not created; describe it in O(directories) when it is needed.
        type: str
        default: /nonexistent
      shell:
        description: Login shell.
        type: str
        default: /usr/sbin/nologin
      groups:
        description: Supplementary groups.
        type: list
        elements: str
        default: []
  directories: &directories
    description: Directories that have to exist. Missing parents are created with mode V(0755).
    type: list
    elements: dict
    default: []
    suboptions:
      path:
        description: Absolute path.
        type: str
        required: true
      owner:
        description: Owner, by name or number.
        type: str
        default: root
      group:
        description: Group, by name or number.
        type: str
        default: root
      mode:
        description: Mode in octal.
        type: str
        default: '0755'
  files: &files
    description: Files that have to exist with this content. A link in the way is replaced by the file.
    type: list
    elements: dict
    default: []
    suboptions:
      path:
        description: Absolute path. Missing directories are created with mode V(0755).
        type: str
        required: true
      content:
        description: The content. Exactly one of O(files[].content) and O(files[].content_b64) is needed.
        type: str
      content_b64:
        description: The content in base64, for binary data.
        type: str
      owner:
        description: Owner, by name or number.
        type: str
        default: root
      group:
        description: Group, by name or number.
        type: str
        default: root
      mode:
        description: Mode in octal.
        type: str
        default: '0644'
      validate:
        description:
          - Command that has to succeed on the new content before any file is switched. V(%s) stands for the path of
            the new content.
          - It is run without a shell. In check mode it is run when its program is there.
          - A program that is itself one of O(files) is run with its new content.
        type: str
      sensitive:
        description: Never show the content, whether in diffs, the invocation or messages.
        type: bool
        default: false
      restart:
        description: Whether the unit has to restart to see a new content.
        type: bool
        default: true
      merge:
        description:
          - Whether the content is a patch for the settings that somebody else had in the file, as RFC 7396 defines it.
            Objects are merged key by key, and V(null) removes a key.
          - Those settings are what the file held before this module wrote it for the first time.
        type: bool
        default: false
  links: &links
    description: Symbolic links that have to exist. Only a link is replaced; anything else in the way is an error.
    type: list
    elements: dict
    default: []
    suboptions:
      path:
        description: Absolute path of the link.
        type: str
        required: true
      target:
        description: What the link points at.
        type: str
        required: true
      restart:
        description: Whether the unit has to restart to see a new target.
        type: bool
        default: true
  trees: &trees
    description:
      - Directories of text files that are switched as a whole.
      - A tree lives in C(<root>/<version>), where the version is made from its content, and C(<root>/<link>) points at
        it. The version used before is kept, older ones are removed.
    type: list
    elements: dict
    default: []
    suboptions:
      root:
        description: Absolute path of the directory that holds the versions.
        type: str
        required: true
      link:
        description: Name of the link in O(trees[].root) that points at the version in use.
        type: str
        default: current
      files:
        description: Relative paths and their contents. Exactly one of O(trees[].files) and O(trees[].packed) is needed.
        type: dict
      packed:
        description: The same as one string of zlib-compressed, base64-encoded JSON.
        type: str
      compile:
        description: Whether to compile Python files, with the Python that runs this module.
        type: bool
        default: true
      restart:
        description: Whether the unit has to restart to see a new version.
        type: bool
        default: true
  absent: &absent
    description:
      - Files, links and directories to remove, directories with their contents.
      - A directory that a disk is mounted on is emptied.
      - Removing something restarts the unit.
    type: list
    elements: str
    default: []
  restore: &restore
    description:
      - Files and links that this module has written for the unit, to restore what was there before. Where nothing
        was, they are removed. Users leave the groups that this module has put them in for the unit.
    type: list
    elements: str
    default: []
  reads: &reads
    description:
      - Files that somebody else writes and that the unit reads only when it starts, such as authorities.
      - When one has changed since, the unit restarts, or O(restart) says what happens instead.
    type: list
    elements: str
    default: []
  enabled: &enabled
    description: Whether the unit and its O(sockets) start at boot.
    type: bool
    default: true
  state: &state
    description:
      - Whether the unit runs.
      - V(restored) leaves a unit alone that ran before this module wrote files for it, and stops and disables others.
        It ignores O(enabled) and never restarts.
      - With O(restore) nothing changes where this module never wrote anything for the unit, or has restored it all.
    type: str
    choices: [started, stopped, restored]
    default: started
  sockets: &sockets
    description:
      - Units that are enabled and started before the unit, for example V(fleet.socket). They are stopped with it, too.
      - A socket whose own unit file or a drop-in of it is in O(files) is restarted with the unit when that file
        changes, and so is one whose drop-in is in O(absent) when that is removed.
    type: list
    elements: str
    default: []
  restart: &restart
    description:
      - What to do when the running unit does not run what is on disk. A unit that does not run is started in any case.
      - V(auto) restarts it.
      - V(defer) leaves it alone and returns RV(restart_pending); a later call with V(auto) and the same description
        restarts it.
      - V(never) leaves it alone and treats it as up to date, for a service that reloads its files itself.
    type: str
    choices: [auto, defer, never]
    default: auto
  ready: &ready
    description:
      - Checks that have to pass before the module ends. They are not run in check mode.
      - They run in each call, also when nothing changed, so a service that has stopped answering is found.
    type: list
    elements: dict
    default: []
    suboptions:
      type:
        description: Kind of check. A connection, an HTTP request or a command that exits with 0.
        type: str
        choices: [tcp, http, command]
        required: true
      host:
        description: Host for V(tcp).
        type: str
        default: 127.0.0.1
      port:
        description: Port for V(tcp).
        type: int
      url:
        description: URL for V(http).
        type: str
      unix_socket:
        description: Path of a Unix socket for V(http), in place of O(ready[].url).
        type: path
      path:
        description: Path to ask for on O(ready[].unix_socket).
        type: str
        default: /
      status:
        description: Status codes that mean ready.
        type: list
        elements: int
        default: [200]
      ca:
        description: Certificate authority that signed the server's certificate, a path on the host.
        type: path
      cert:
        description: Client certificate, a path on the host.
        type: path
      key:
        description: Key of the client certificate, a path on the host.
        type: path
      argv:
        description: Command for V(command) with its arguments. It is run without a shell.
        type: list
        elements: str
      contains:
        description: Text that the answer has to contain.
        type: str
      restart:
        description:
          - Whether a unit that runs already and fails this check has to restart, because only that brings back what it
            lacks. Such a check is tried once at the beginning, in check mode, too.
        type: bool
        default: false
  ready_timeout: &ready_timeout
    description: Seconds to wait for the unit to start and for all checks to pass.
    type: int
    default: 60
  wait: &wait
    description:
      - Whether to wait until the unit has started and its checks pass, and to fail otherwise.
      - V(false) starts it without waiting, tries each check once and returns RV(ready). It suits a service that needs
        other hosts, when those get their turn later.
    type: bool
    default: true
  etcd_auth: &etcd_auth
    description:
      - For a service that is a member of etcd or needs one. When it is ready, and in the same call, users, roles and
        authentication of that etcd are made as M(flotilla.cluster.etcd_auth) makes them, whose options these are.
      - C(machines) and C(prefix) besides are options of M(flotilla.cluster.fleet_etcd_users). With C(machines) the
        users and keys of machines that left are removed, too.
      - It is left out while O(wait=false) and the service is not ready.
    type: dict
  warnings: &warnings
    description: Warnings about this service for Ansible to show at the end.
    type: list
    elements: str
    default: []
  pki:
    description:
      - Certificates to install before the services start, with the options of M(flotilla.cluster.pki_request), for a
        play that has asked with that module and signed what it returned; it saves a call of its own.
      - Nothing is installed when a service cannot be carried out, and no service is touched when a certificate that is
        due was not signed. In check mode it is left out.
    type: dict
    default: {}
  services:
    description:
      - Several services in one call. Each entry has the options of this module.
      - All are checked before the first change; their files are written one after the other, systemd is reloaded once,
        and they start in parallel. When one does not come up, the others still do before the call fails.
    type: list
    elements: dict
    suboptions:
      name:
        description: Name of the systemd unit.
        type: str
        required: true
      groups: *groups
      users: *users
      directories: *directories
      files: *files
      links: *links
      trees: *trees
      absent: *absent
      restore: *restore
      reads: *reads
      enabled: *enabled
      state: *state
      sockets: *sockets
      restart: *restart
      ready: *ready
      ready_timeout: *ready_timeout
      wait: *wait
      etcd_auth: *etcd_auth
      warnings: *warnings
"""
