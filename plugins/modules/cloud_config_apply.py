#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: cloud_config_apply
short_description: Apply a first-boot description to a running host
description:
  - Writes the files that CoreOS's agent would write for a cloud-config, makes the users, and enables and commands the
    units, on a host that has no such agent.
  - What an earlier call has written and the description does not hold any more is removed, or becomes again what was
    there before. What somebody else has changed since stays, with a warning.
  - Units that came from an earlier call are stopped, and those that it enabled are disabled.
  - systemd is reloaded once. A unit is started when it does not run, and restarted when its own files have changed; a
    note of that is kept, so that the next call completes one that was killed.
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  diff_mode:
    details: Contents of files that only their owner may read are left out.
options:
  config:
    description: The description, as O(flotilla.cluster.cloud_config#module:config) takes it.
    type: dict
    required: true
  addresses:
    description: Values of C(private_ipv4) and similar; C(/etc/environment) gets them as well.
    type: dict
    default: {}
  persistent:
    description:
      - Whether settings of C(coreos.etcd2), C(coreos.fleet) and so on outlive a boot. They are drop-ins below
        C(/etc/systemd/system) then, and below C(/run/systemd/system) otherwise, where the original puts them at each
        boot.
    type: bool
    default: true
notes:
  - C(networks) become files of systemd-networkd, which has to run the host's network. C(filesystems), C(downloads)
    and C(packages)    are refused, as they are for a first boot.
  - Does not need PyYAML on hosts, only Python's standard library and systemd.
seealso:
  - module: flotilla.cluster.cloud_config
"""

EXAMPLES = r"""
---
- name: Bring a host to its description
  flotilla.cluster.cloud_config_apply:
    config:
      write_files:
        - path: /etc/motd
          content: "{{ inventory_hostname }}\n"
      coreos:
        units:
          - name: hello.service
            command: start
            content: |
              [Service]
              ExecStart=/usr/bin/sleep infinity
    addresses:
      private_ipv4: "{{ ansible_host }}"
"""

RETURN = r"""
files_changed:
  description: Paths that were written, linked or removed.
  returned: success
  type: list
  elements: str
  sample: [/etc/motd]
users_added:
  description: Users that were created.
  returned: success
  type: list
  elements: str
units:
  description: What was done with units, in this order.
  returned: success
  type: list
  elements: str
  sample: ["start hello.service"]
findings:
  description: What was found in the description, as M(flotilla.cluster.cloud_config) returns it.
  returned: always
  type: list
  elements: dict
"""

import contextlib
import json
import os
import pwd
import socket
import typing as t

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._cloud import apply, lint
from ..module_utils._cloud import document as cloud
from ..module_utils._cloud import model as models
from ..module_utils._cloud.networks import network_problems
from ..module_utils._cloud.walk import ERROR, Finding
from ..module_utils._host import before as _host_before
from ..module_utils._host import files, system, units
from ..module_utils._host.command import HostError, must
from ..module_utils._host.diff import difference, of_paths
from ..module_utils._secret_module import SecretModule

TIMEOUT = 120


def read_manifest() -> apply.Manifest:
    """What earlier calls have left; HostError when it cannot be read."""
    try:
        with open(apply.MANIFEST, encoding="utf-8") as stream:
            return apply.Manifest.from_data(json.load(stream))
    except FileNotFoundError:
        return apply.Manifest()
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise HostError(
            f"{apply.MANIFEST} is damaged ({error!r}), so what earlier calls wrote is not known; remove the file to"
            " go on, and what is not wanted any more by hand"
        ) from error


def save_manifest(manifest: apply.Manifest) -> None:
    os.makedirs(os.path.dirname(apply.MANIFEST), exist_ok=True)
    text = json.dumps(manifest._asdict(), indent=1, sort_keys=True) + "\n"
    files.write(apply.MANIFEST, text.encode(), 0o600)


@contextlib.contextmanager
def _keys_folder(home: str, owner: tuple[int, int] | None = None) -> t.Iterator[str]:
    """A path of the folder of a user's keys, which stays that folder whatever the user puts in its place meanwhile.

    :param owner: who gets the folder when it is missing; without one that is a FileNotFoundError
    """
    path, made = os.path.join(home, ".ssh"), False
    if owner:
        os.makedirs(home, exist_ok=True)
        with contextlib.suppress(FileExistsError):
            os.mkdir(path, 0o700)
            made = True
    try:
        handle = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    except NotADirectoryError:
        raise HostError(f"{path} is a link or a file, which root must not follow; make it a folder") from None
    try:
        if owner and made:
            os.fchown(handle, *owner)
        yield f"/proc/self/fd/{handle}"
    finally:
        os.close(handle)


def read_keys(home: str) -> tuple[str, ...]:
    """The lines of a user's authorized_keys.

    :raises HostError: when it is a link, because the user would get to see what is behind it
    """
    try:
        with _keys_folder(home) as folder:
            state = files.look(f"{folder}/authorized_keys", True)
    except FileNotFoundError:
        return ()
    if state.kind not in ("absent", "file"):
        raise HostError(f"{home}/.ssh/authorized_keys is no regular file; make it one")
    text = (state.content or b"").decode("utf-8", "surrogateescape")
    return tuple(text[:-1].split("\n") if text.endswith("\n") else text.split("\n") if text else ())


def write_keys(home: str, lines: t.Iterable[str], owner: tuple[int, int]) -> None:
    """Replace a user's authorized_keys."""
    text = "".join(f"{line}\n" for line in lines)
    with _keys_folder(home, owner) as folder:
        files.write(f"{folder}/authorized_keys", text.encode("utf-8", "surrogateescape"), 0o600, owner)


def read_accounts(names: t.Iterable[str]) -> dict[str, apply.Account]:
    """Those of the users that exist."""
    hashes: dict[str, str] = {}
    with contextlib.suppress(OSError), open("/etc/shadow", encoding="utf-8", errors="replace") as stream:
        hashes = dict(line.split(":", 2)[:2] for line in stream if line.count(":") > 1)
    accounts = {}
    for name in names:
        try:
            home = pwd.getpwnam(name).pw_dir
        except KeyError:
            continue
        accounts[name] = apply.Account(hashes.get(name, ""), read_keys(home))
    return accounts


def cluster_units() -> list[str]:
    """Units that the cluster's roles look after on this host."""
    return [
        name for path, sign, units in apply.CLUSTER if sign in (files.look(path, True).content or b"") for name in units
    ]


def look(desired: apply.Desired, cluster: t.Collection[str]) -> apply.Observed:
    """The host as it is."""
    manifest = read_manifest()
    users, groups = system.look_at_accounts([*desired.files, *desired.directories], (), desired.groups)
    return apply.Observed(
        paths={path: files.look(path, True) for path in apply.paths_of(desired, manifest)},
        accounts=read_accounts({user.name for user in desired.users} | set(manifest.keys)),
        users=users,
        groups=groups,
        units=units.look(apply.units_of(desired, manifest)),
        hostname=socket.gethostname(),
        manifest=manifest,
        cluster=cluster,
    )


def prepare(plan: apply.ApplyPlan, before: apply.Manifest) -> None:
    """Keep what is somebody else's and note what will be ours before it is. Units stop while they have their files."""
    os.makedirs(_host_before.REPLACED, 0o700, exist_ok=True)
    for path in plan.host.keep:
        files.copy(path, _host_before.replaced_path(path))
    # until the end, both the old and the new are ours
    save_manifest(
        plan.manifest._replace(
            files={**before.files, **plan.manifest.files},
            links={**before.links, **plan.manifest.links},
            enabled=tuple(dict.fromkeys([*before.enabled, *plan.manifest.enabled])),
            started=tuple(dict.fromkeys([*before.started, *plan.manifest.started])),
            pending=plan.touched,
            replaced=tuple(dict.fromkeys([*before.replaced, *plan.manifest.replaced])),
        )
    )
    units.stop(plan.stop, plan.host.disable, TIMEOUT)


def carry_out(module: AnsibleModule, plan: apply.ApplyPlan, before: apply.Manifest) -> None:
    """All of a plan. HostError when something could not be done."""
    files.clean_up([*before.files, *plan.manifest.files])
    system.write_plan(plan.host, lambda: prepare(plan, before))
    for path in plan.host.remove:
        # "systemctl disable" has removed links of units, and folders that these leave empty
        with contextlib.suppress(FileNotFoundError):
            _remove_empty(os.path.dirname(path))
    for name, password in plan.passwords:
        code, _out, said = module.run_command(["chpasswd", "--encrypted"], data=f"{name}:{password}")
        if code:
            raise HostError(f"setting the password of {name} failed: {said.strip()}")
    for name, lines in plan.keys:
        entry = pwd.getpwnam(name)
        write_keys(entry.pw_dir, lines, (entry.pw_uid, entry.pw_gid))
    if plan.hostname:
        files.write("/etc/hostname", f"{plan.hostname}\n".encode(), 0o644)
        must(["hostname", plan.hostname], "setting the host's name")
    units.change_files([plan.host])
    if plan.networkd:
        units.systemctl("restart", ["systemd-networkd.service"], "Restarting systemd-networkd.service", TIMEOUT)
    for command, name in plan.actions:
        units.systemctl(command, [name], f"{command} of {name}", TIMEOUT)
    save_manifest(plan.manifest)
    for path in plan.host.restore:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(_host_before.replaced_path(path))


def _remove_empty(folder: str) -> None:
    """Remove a unit's folder of drop-ins or links when nothing is left in it. sudoers.d and its like are packages'."""
    if folder.startswith(apply.FOLDERS) and not os.listdir(folder):
        os.rmdir(folder)


def differences(plan: apply.ApplyPlan, observed: apply.Observed) -> list[dict[str, str]]:
    """What changes, as Ansible shows it."""
    shown = of_paths(plan.host, observed.paths)
    shown += [difference(f"user {user.name}", "", "present\n") for user in plan.host.users]
    return [*shown, difference("units", "", "".join(f"{one}\n" for one in plan.commands))] if plan.commands else shown


def main() -> None:
    # Folders without a mode of their own are as they would be at boot, whatever umask administrators have.
    os.umask(0o022)
    module = SecretModule(
        argument_spec={
            "config": {"type": "dict", "required": True},
            "addresses": {"type": "dict", "default": {}},
            "persistent": {"type": "bool", "default": True},
        },
        supports_check_mode=True,
    )
    params = module.params
    checked = lint.check_data(params["config"], addresses=params["addresses"], allow_secrets=True)
    module.hide(lint.secret_texts(checked.data))
    findings = [*checked.findings, *cloud.address_problems(params["addresses"])]
    findings += [
        Finding("not-expressible", ERROR, 0, key, "is for a first boot; leave it out for a host that runs")
        for key in ("filesystems", "packages", "downloads")
        if checked.data.get(key)
    ]
    # what the host has is seen below
    findings = [one for one in findings if one.rule != "missing-unit"]
    model = models.Model()
    cluster = cluster_units()
    if not any(one.severity == ERROR for one in findings):
        model = models.build(lint.substitute(checked.data, params["addresses"]), params["addresses"])
        findings += network_problems(model) + cloud.cluster_problems(checked.data, cluster)
    said = [one._asdict() for one in findings]
    errors = [one.sentence() for one in findings if one.severity == ERROR]
    if errors:
        module.fail_json(msg="; ".join(errors), findings=said)
    try:
        with contextlib.nullcontext() if module.check_mode else system.locked("cloud-config"):
            desired = apply.desired_from(model, params["persistent"])
            observed = look(desired, cluster)
            plan = apply.make_plan(desired, observed)
            if plan.problems:
                module.fail_json(msg="; ".join(plan.problems), findings=said)
            if not module.check_mode and (plan.changed or plan.manifest != observed.manifest):
                carry_out(module, plan, observed.manifest)
    except HostError as error:
        module.fail_json(msg=str(error), findings=said)
    except OSError as error:
        module.fail_json(msg=f"{error.filename}: {error.strerror}", findings=said)
    for path in plan.left:
        module.warn(f"{path} is not wanted any more, but somebody else has changed it since it was written: it stays")
    for name in plan.missing:
        module.warn(
            f"{name} is not started, because neither the host nor the description has it: install it or leave it out"
        )
    result: dict[str, t.Any] = {
        "changed": plan.changed,
        "files_changed": plan.host.paths,
        "users_added": [user.name for user in plan.host.users],
        "units": plan.commands,
        "findings": said,
    }
    if module._diff:
        result["diff"] = differences(plan, observed)
    module.exit_json(**result)


if __name__ == "__main__":
    main()
