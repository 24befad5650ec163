#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: host_service
short_description: Make systemd services match their descriptions (internal)
description:
  - B(Internal.) Only the collection's own roles and playbooks use it, and it may change or go in any release.
  - Makes accounts, directories, files, links and versioned trees, enables and starts the unit, restarts it when what it
    runs is not what is on disk, and waits until it answers; all in one module call, for one service or for several.
  - Everything is checked first. Nothing is written when the host already matches, and nothing at all when one entry
    cannot be carried out.
  - All new files are written beside their targets, checked with their O(files[].validate) command and only then
    switched, each atomically.
  - Whether the unit has to restart is decided from the state of the host. A note under C(/run/flotilla/) says which
    content the running process was started with, so a play that was killed between writing a file and the restart
    heals on its next run.
extends_documentation_fragment:
  - flotilla.cluster._attributes
  - flotilla.cluster._host_service
attributes:
  check_mode:
    details: It also works on a host where accounts and directories do not exist yet.
  diff_mode:
    details: The content of sensitive files is left out.
  idempotent:
    support: partial
    details:
      - A unit that ends by itself, such as C(Type=oneshot) without C(RemainAfterExit=yes), is started by each call.
notes:
  - What somebody else has at a path is copied to C(/var/lib/flotilla/replaced) before it is replaced.
  - The unit file is one of O(files). systemd is reloaded when a file below C(/etc/systemd/system),
    C(/run/systemd/system) or C(/usr/lib/systemd) changes, or when it says that it should be.
  - Needs nothing but Python's standard library and systemd on the host, and for O(pki) what that module needs.
seealso:
  - module: flotilla.cluster.etcd_auth
  - module: flotilla.cluster.host_info
  - module: flotilla.cluster.pki_request
"""

EXAMPLES = r"""
---
- name: Run a small web server
  flotilla.cluster.host_service:
    name: hello.service
    groups:
      - name: hello
    users:
      - name: hello
        home: /srv/hello
    directories:
      - path: /srv/hello
        owner: hello
        group: hello
        mode: '0750'
    files:
      - path: /etc/systemd/system/hello.service
        content: |
          [Service]
          User=hello
          WorkingDirectory=/srv/hello
          ExecStart=/usr/bin/python3 -m http.server 8000
          [Install]
          WantedBy=multi-user.target
        # fails for a program that is missing, but not for a misspelt key
        validate: systemd-analyze verify %s
    ready:
      - type: http
        url: http://127.0.0.1:8000/

- name: Install a new configuration, but leave the restart to a later task
  flotilla.cluster.host_service:
    name: docker.service
    restart: defer
    files:
      - path: /etc/docker/daemon.json
        content: '{"live-restore": true}'
  register: docker

- name: Run two services that start side by side
  flotilla.cluster.host_service:
    services:
      - name: hello.service
        ready:
          - type: tcp
            port: 8000
      - name: docker.service
        sockets: [docker.socket]
"""

RETURN = r"""
files_changed:
  description: Paths that were written, fixed, linked or removed, sorted.
  returned: success, with O(name)
  type: list
  elements: str
  sample: [/etc/systemd/system/hello.service]
finished:
  description: Always V(true). Without it C(async) takes a result with RV(started) for a job that is still running.
  returned: success
  type: bool
  sample: true
started:
  description: Whether the unit was started.
  returned: success, with O(name)
  type: bool
  sample: false
restarted:
  description: Whether the unit was restarted.
  returned: success, with O(name)
  type: bool
  sample: true
restart_pending:
  description: Whether the running unit still has to restart, because O(restart=defer) said so.
  returned: success, with O(name)
  type: bool
  sample: false
restart_reasons:
  description: Why the unit was restarted or has to be, as sentences.
  returned: success, with O(name)
  type: list
  elements: str
  sample: [/etc/systemd/system/hello.service changes]
active_state:
  description: State of the unit at the end, as systemd names it. In check mode, the state it would have.
  returned: success, with O(name)
  type: str
  sample: active
invocation_id:
  description:
    - systemd's identity of this run of the unit; empty when it does not run. In check mode, that of the present run.
  returned: success, with O(name)
  type: str
  sample: 0f1e2d3c4b5a69788796a5b4c3d2e1f0
trees:
  description: For each O(trees[].root) the directory of the version in use.
  returned: success, with O(name)
  type: dict
  sample:
    /usr/lib/flotilla/fleet: /usr/lib/flotilla/fleet/9f2c7be01d34
ready:
  description: Whether the checks passed. Only with O(wait=false) it can be V(false).
  returned: success, with O(name)
  type: bool
  sample: true
etcd_auth:
  description: What was done for O(etcd_auth), or in check mode would be; not there when nobody could be asked.
  returned: with O(etcd_auth)
  type: dict
  contains:
    changes:
      description: One sentence each.
      type: list
      elements: str
      sample: [user fleet-api is new]
    removed:
      description: Ids of the machines that left, of which something was removed.
      type: list
      elements: str
      sample: []
pki:
  description: Files of O(pki) that were written, removed, or got another owner or mode.
  returned: success, with O(pki)
  type: list
  elements: str
  sample: [/etc/flotilla/pki/etcd-client.crt]
services:
  description: What is returned about each of the O(services), by the name of the unit, with C(changed) of its own.
  returned: success, with O(services)
  type: dict
  sample:
    hello.service:
      changed: false
      active_state: active
      ready: true
pending:
  description: Names of those of the O(services) that still have to restart, because C(restart=defer) said so.
  returned: success, with O(services)
  type: list
  elements: str
  sample: []
not_ready:
  description: The checks that never passed and their last answers.
  returned: when the unit did not become ready
  type: list
  elements: str
  sample: ['GET http://127.0.0.1:8000/: Connection refused']
journal:
  description: The last lines of the unit's journal.
  returned: when the unit did not start or did not become ready
  type: list
  elements: str
  sample: []
"""

import os
import typing as t

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._host import spec, system
from ..module_utils._host.command import HostError
from ..module_utils._host_service import run as runs
from ..module_utils._secret_module import SecretModule


class Installed(t.NamedTuple):
    """Certificates that were installed: the files that were changed, and their diff."""

    files: t.Sequence[str] = ()
    diff: t.Sequence[dict[str, str]] = ()


def look_at(module: AnsibleModule, services: t.Sequence[runs.Service]) -> None:
    """Look and decide. Raises HostError when something cannot be carried out."""
    runs.look(services)
    problems = runs.problems_of(services, module.check_mode)
    if problems:
        raise HostError("Nothing was changed, because this cannot be carried out: " + " ".join(problems))


def install_certificates(module: AnsibleModule) -> Installed:
    """Install what was signed. Raises HostError with a sentence."""
    # loaded only where it is needed: it takes longer to load than a run without changes
    from ..module_utils._pki import host as _pki_host
    from ..module_utils._pki.certificates import PkiError

    try:
        return Installed(*_pki_host.install(module.params["pki"]))
    except PkiError as error:
        raise HostError(f"pki: {error}.") from None


def make_it_so(module: AnsibleModule, services: t.Sequence[runs.Service]) -> Installed:
    """Look, decide and, unless in check mode, act. Raises HostError and NotUp."""
    installed = Installed()
    look_at(module, services)
    if not module.check_mode:
        if module.params["pki"]:
            installed = install_certificates(module)
            # what services read has changed
            look_at(module, services)
        runs.carry_out(services)
        return installed
    for service in services:
        for sentence in service.planned.unknown_owners:
            module.warn(sentence)
        system.try_validators(service.planned)
        service.foresee_access()
    return installed


def results_of(module: AnsibleModule, services: t.Sequence[runs.Service], installed: Installed) -> dict[str, t.Any]:
    """The module's result."""
    results = {service.name: service.result(module.check_mode, module._diff) for service in services}
    pending = [name for name, one in results.items() if one["restart_pending"]]
    together = {"services": results, "pending": pending}
    diff = list(installed.diff) if module._diff else []
    diff += [part for one in results.values() for part in one.pop("diff", [])]
    return {
        **(next(iter(results.values())) if module.params["services"] is None else together),
        "finished": True,  # findings/ansible-async-started.sh
        "changed": bool(installed.files) or any(one["changed"] for one in results.values()),
        **({"pki": list(installed.files)} if module.params["pki"] else {}),
        **({"diff": diff} if diff else {}),
    }


def main() -> None:
    """Run the module."""
    # Services read what is below the folders made here, also where administrators have a umask of 077.
    os.umask(0o022)
    module = SecretModule(
        argument_spec=spec.ARGUMENTS,
        supports_check_mode=True,
        mutually_exclusive=[("name", "services")],
        required_one_of=[("name", "services")],
    )
    module.hide(spec.secrets(module.params), **spec.printable(module.params))
    services: list[runs.Service] = []
    installed = Installed()
    problem = ""
    more: dict[str, t.Any] = {}
    try:
        services = [runs.Service(described) for described in spec.described(module.params)]
        if module.check_mode:
            installed = make_it_so(module, services)
        else:
            with runs.locked(services):
                system.clean_up([service.desired for service in services])
                installed = make_it_so(module, services)
    except runs.NotUp as error:
        problem = error.message
        more = {"journal": error.journal, **({"not_ready": error.not_ready} if error.not_ready else {})}
    except (ValueError, HostError) as error:
        problem = str(error)
    except OSError as error:
        problem = f"{error.filename or 'this host'}: {error.strerror or error}"
    # Outside of the handlers, so that Ansible adds no traceback to what is a sentence for the user.
    if problem:
        module.fail_json(msg=problem, **more)
    for service in services:
        for sentence in service.warnings:
            module.warn(sentence)
    module.exit_json(**results_of(module, services, installed))


if __name__ == "__main__":
    main()
