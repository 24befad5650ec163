# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A description on a running host, without an agent: what it comes to, and what has to be done. Pure.

The files are those that CoreOS's own agent writes. Settings of sections go below /etc instead of /run unless asked for
otherwise, because nothing would write them again after a boot.
"""

from __future__ import annotations

import hashlib
import re
import typing as t

from .._host import model as hosts
from .._host.model import DirectorySpec, FileSpec, LinkSpec, PathState, UnitState, UserSpec
from .._host.plan import plan_host, unknown_owners
from . import model as models
from . import render as renderers
from .model import File, Model, Unit, User

MANIFEST = "/var/lib/flotilla/cloud-config.json"
_UNIT_FOLDERS = ("/etc/systemd/system/", "/run/systemd/system/")
_NETWORK_FOLDERS = ("/etc/systemd/network/", "/run/systemd/network/")
FOLDERS = (*_UNIT_FOLDERS, *_NETWORK_FOLDERS)
#: Unit files that roles write, what tells them from others of that name, and the units that such a machine has for the
#: cluster. In Debian's package etcd2 is another name of etcd.
CLUSTER: tuple[tuple[str, bytes, tuple[str, ...]], ...] = (
    ("/etc/systemd/system/etcd.service", b"$FLOTILLA_ETCD_BOOTSTRAP", ("etcd.service", "etcd2.service")),
    (
        "/etc/systemd/system/fleet.service",
        b"fleetd -config /etc/fleet/fleet.conf",
        ("fleet.service", "fleet.socket", "docker.service", "docker.socket"),
    ),
)
_UPDATE_CONF = "/etc/coreos/update.conf"
_UPDATE_UNITS = ("locksmithd.service", "update-engine.service")  # who reads it, once at the start


class Manifest(t.NamedTuple):
    """What earlier calls have put on the host, and units that were changed and not yet told.

    ``replaced``: paths of which there is a copy of what was there before.
    """

    files: t.Mapping[str, str] = {}  # path to SHA-256 of what was written there
    links: t.Mapping[str, str] = {}
    enabled: tuple[str, ...] = ()
    started: tuple[str, ...] = ()
    keys: t.Mapping[str, tuple[str, ...]] = {}
    pending: tuple[str, ...] = ()
    replaced: tuple[str, ...] = ()

    @classmethod
    def from_data(cls, data: t.Mapping[str, t.Any]) -> Manifest:
        """A manifest as it was saved; ValueError, KeyError or TypeError when it was not."""
        return cls(
            files={str(path): str(digest) for path, digest in data["files"].items()},
            links={str(path): str(target) for path, target in data["links"].items()},
            enabled=tuple(map(str, data["enabled"])),
            started=tuple(map(str, data["started"])),
            keys={str(user): tuple(map(str, keys)) for user, keys in data["keys"].items()},
            pending=tuple(map(str, data["pending"])),
            replaced=tuple(map(str, data["replaced"])),
        )


class Desired(t.NamedTuple):
    """What shall be on the host. ``merged`` are files of which only some lines are ours."""

    files: tuple[FileSpec, ...] = ()
    merged: tuple[File, ...] = ()
    links: t.Mapping[str, str] = {}
    directories: tuple[DirectorySpec, ...] = ()
    users: tuple[User, ...] = ()
    groups: tuple[str, ...] = ()
    units: tuple[Unit, ...] = ()
    hostname: str = ""


class Account(t.NamedTuple):
    """A user of the host: the hash of its password, and the lines of its authorized_keys."""

    password: str = ""
    keys: tuple[str, ...] = ()


class Observed(t.NamedTuple):
    """The host. ``accounts`` are those of the description that exist; ``users`` and ``groups`` are names of any that
    do; ``cluster`` are units that the cluster's roles look after.
    """

    paths: t.Mapping[str, PathState] = {}
    accounts: t.Mapping[str, Account] = {}
    users: t.Collection[str] = ("root",)
    groups: t.Collection[str] = ("root",)
    units: t.Mapping[str, UnitState] = {}
    hostname: str = ""
    manifest: Manifest = Manifest()
    cluster: t.Collection[str] = ()


class ApplyPlan(t.NamedTuple):
    """What to do. ``host`` is carried out as it is for other services.

    ``left``: paths that earlier calls have made and somebody else has changed since. ``missing``: units that shall run
    and that neither the host nor the description has.
    """

    host: hosts.ChangePlan = hosts.ChangePlan()
    problems: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()
    left: tuple[str, ...] = ()
    hostname: str = ""
    passwords: tuple[tuple[str, str], ...] = ()
    keys: tuple[tuple[str, tuple[str, ...]], ...] = ()  # user and all lines of its authorized_keys
    stop: tuple[str, ...] = ()
    networkd: bool = False
    actions: tuple[tuple[str, str], ...] = ()  # what and unit
    touched: tuple[str, ...] = ()  # units whose files change
    manifest: Manifest = Manifest()

    @property
    def changed(self) -> bool:
        """Whether carrying it out changes the host."""
        more = (self.hostname, self.passwords, self.keys, self.stop, self.networkd, self.actions)
        return self.host.changed or any(more)

    @property
    def commands(self) -> list[str]:
        """What is done with units, in this order."""
        commands = [("stop", name) for name in self.stop] + [("disable", name) for name in self.host.disable]
        commands += [("enable", name) for name in self.host.enable]
        commands += [("restart", "systemd-networkd.service")] if self.networkd else []
        return [f"{command} {name}" for command, name in (*commands, *self.actions)]


def desired_from(model: Model, persistent: bool = True) -> Desired:
    """What a model comes to on a host.

    :param persistent: settings of sections outlive a boot
    """
    ruled = _rebooter(model, persistent)
    units = (*models.unit_files(model, runtime=not persistent), *ruled)
    system = models.system_files(model, _UPDATE_CONF, runtime=not persistent)
    files = models.settled(model, [*system, *(file for unit in units for file in renderers.unit_paths(unit))])
    links = {link.path: link.target for link in model.links}
    links.update({f"{unit.directory}/{unit.name}": "/dev/null" for unit in units if unit.mask})
    links.update({link.path: link.target for link in renderers.boot_links(model.units)} if persistent else {})
    return Desired(
        files=tuple(_spec(file) for file in files if not file.append and file.path not in links),
        merged=tuple(file for file in files if file.append),
        links=links,
        directories=tuple(DirectorySpec(one.path, one.owner, one.group, one.mode) for one in model.directories),
        users=model.users,
        groups=model.groups,
        units=(*(map(_kept, model.units) if persistent else model.units), *ruled),
        hostname=model.hostname,
    )


def _spec(file: File) -> FileSpec:
    return FileSpec(file.path, file.content, file.owner, file.group, file.mode, sensitive=not file.mode & 0o077)


def _rebooter(model: Model, persistent: bool) -> tuple[Unit, ...]:
    """A strategy of off stops and masks who would reboot, as in the original."""
    if model.update.get("reboot_strategy") != "off":
        return ()
    return (Unit(_UPDATE_UNITS[0], mask=True, runtime=not persistent, command="stop"),)


def _kept(unit: Unit) -> Unit:
    """The original runs commands at each boot; without it, a unit that is started has to be enabled."""
    starts = unit.command in ("start", "restart") and not unit.is_network and not unit.mask
    return unit._replace(enable=True) if starts and unit.installs else unit


def _written(desired: Desired) -> set[str]:
    """Paths of files and links."""
    return {file.path for file in desired.files} | {file.path for file in desired.merged} | set(desired.links)


def paths_of(desired: Desired, manifest: Manifest) -> list[str]:
    """Every path that has to be looked at."""
    return sorted(_written(desired).union((one.path for one in desired.directories), manifest.files, manifest.links))


def units_of(desired: Desired, manifest: Manifest) -> list[str]:
    """Every unit that systemd has to be asked about; it has no answer for templates."""
    names = [unit.name for unit in desired.units]
    names += _UPDATE_UNITS if any(file.path == _UPDATE_CONF for file in desired.merged) else ()
    names += [*manifest.enabled, *manifest.started, *manifest.pending]
    names += map(unit_of_path, paths_of(desired, manifest))
    return [name for name in dict.fromkeys(names) if name and not Unit(name).is_network and not _is_template(name)]


def _is_template(name: str) -> bool:
    return "@." in name


def _merged(file: File, present: PathState) -> FileSpec:
    """A file of the system with our lines in it."""
    before = (present.content or b"").decode("utf-8", "replace")
    ours = dict(line.split("=", 1) for line in file.content.decode().splitlines())
    content = models.environment_file(ours, before).encode()
    return _spec(file._replace(content=content, mode=present.mode or file.mode))


def _owners(desired: Desired, observed: Observed) -> t.Iterator[str]:
    """Owners that neither the host nor the description has."""
    users = {*observed.users, *(user.name for user in desired.users)}
    groups = {*observed.groups, *desired.groups, *(user.name for user in desired.users)}
    for path, kind, name in unknown_owners([*desired.files, *desired.directories], users, groups):
        yield f"{path} should belong to the {kind} {name}, which does not exist on the host; add it to {kind}s"


def _plan_host(desired: Desired, observed: Observed) -> hosts.ChangePlan:
    """Accounts, folders, files and links."""
    paths = dict(observed.paths)
    files = [*desired.files, *(_merged(file, paths.get(file.path, PathState())) for file in desired.merged)]
    closed = {path for path, state in paths.items() if state.kind == "file" and not state.mode & 0o077}
    masked = (path for path, target in desired.links.items() if target == "/dev/null")
    for path in masked:
        # the original deletes the file of a unit that is masked, too
        if path in paths and paths[path].kind == "file":
            del paths[path]
    wanted = hosts.Desired(
        "cloud-config",
        groups=desired.groups,
        # one that exists keeps all but password and keys
        users=tuple(account_of(user) for user in desired.users if user.name not in observed.accounts),
        directories=desired.directories,
        files=tuple(file._replace(sensitive=file.sensitive or file.path in closed) for file in files),
        links=tuple(LinkSpec(path, target) for path, target in desired.links.items()),
    )
    return plan_host(wanted, hosts.Observed(paths=paths, groups=frozenset(observed.groups)))


def _removals(desired: Desired, observed: Observed) -> tuple[list[str], list[str]]:
    """What earlier calls have made and is not wanted any more: to remove, and to leave as it is another's by now."""
    wanted = _written(desired)
    remove: list[str] = []
    left: list[str] = []
    for path, made in {**observed.manifest.files, **observed.manifest.links}.items():
        present = observed.paths.get(path, PathState())
        if path in wanted or present.kind == "absent":
            continue
        seen = present.target if present.content is None else hashlib.sha256(present.content).hexdigest()
        (remove if seen == made else left).append(path)
    return remove, left


def _passwords(desired: Desired, observed: Observed) -> t.Iterator[tuple[str, str]]:
    """Users whose password is another one."""
    for user in desired.users:
        if user.passwd and observed.accounts.get(user.name, Account()).password != user.passwd:
            yield user.name, user.passwd


def _keys(desired: Desired, observed: Observed) -> t.Iterator[tuple[str, tuple[str, ...]]]:
    """Users whose authorized_keys change, with all lines of it."""
    wanted = {user.name: user for user in desired.users}
    for name in dict.fromkeys([*wanted, *observed.manifest.keys]):
        account = observed.accounts.get(name)
        if account is None and name not in wanted:
            continue
        ours = wanted[name].ssh_authorized_keys if name in wanted else ()
        dropped = set(observed.manifest.keys.get(name, ())) - set(ours)
        before = account.keys if account else ()
        after = [line for line in before if line not in dropped]
        after += [key for key in ours if key not in after]
        if tuple(after) != before:
            yield name, tuple(after)


def unit_of_path(path: str) -> str:
    """The unit that a file belongs to, "" for one that is no unit's."""
    for folder in (*_UNIT_FOLDERS, *_NETWORK_FOLDERS):
        if path.startswith(folder):
            first = path[len(folder) :].split("/")[0]
            return first[:-2] if first.endswith(".d") else "" if first.endswith((".wants", ".requires")) else first
    return ""


def _has_link(name: str, paths: t.Iterable[str]) -> bool:
    """Whether one of the paths is a link that starts the unit at each boot."""
    return any(path.endswith(f".wants/{name}") for path in paths)


def _is_over(unit: Unit, state: UnitState, desired: Desired, manifest: Manifest) -> bool:
    """Whether it is a task that an earlier call has started, that ended well, and that each boot starts again."""
    once = re.search(r"(?m)^\s*Type\s*=\s*oneshot\s*$", unit.content or "") is not None
    at_boot = unit.enable or _has_link(unit.name, desired.links)
    return once and at_boot and unit.name in manifest.started and state.succeeded


def _action(unit: Unit, state: UnitState, touched: bool, over: bool = False) -> str:
    """What "command" comes to now, "" for nothing: a second call does not start or restart anything again."""
    command = unit.command
    if command in ("start", "restart"):
        if not state.running:
            return "" if over and not touched else "start"
        return "restart" if touched else ""
    if command == "stop":
        return "stop" if state.running else ""
    if command.startswith(("reload", "try")):
        return command if touched and state.running else ""
    return ""


def _dropped_units(desired: Desired, observed: Observed, removed: t.Collection[str]) -> tuple[list[str], list[str]]:
    """Units that an earlier description started or enabled and this one does not know: to stop, to disable."""
    known = {unit.name for unit in desired.units}
    # a unit of the system that loses a drop-in goes on without it
    gone = {path.rpartition("/")[2] for path in removed}
    stop = [
        name
        for name in observed.manifest.started
        if name not in known
        and gone.intersection(models.file_names(name))
        and observed.units.get(name, UnitState()).running
    ]
    disable = [
        name
        for name in observed.manifest.enabled
        # by now it is the cluster's, which would not come back after a boot
        if name not in observed.cluster
        and name not in {unit.name for unit in desired.units if unit.enable}
        # the unit has lost its [Install] section, and the link that enabling it made is ours now
        and not _has_link(name, desired.links)
        and (name in gone if _is_template(name) else observed.units.get(name, UnitState()).file_state == "enabled")
    ]
    return stop, disable


def _enable(desired: Desired, observed: Observed, removed: t.Collection[str]) -> list[str]:
    """Units to enable. systemd is asked before it knows a unit that is written now, which is not enabled either, and
    before a link goes that made it one that is.
    """
    names = []
    for unit in desired.units:
        state = observed.units.get(unit.name, UnitState())
        if _is_template(unit.name) and unit.name in observed.manifest.enabled:
            continue
        off = state.file_state in ("", "disabled", "masked") or _has_link(unit.name, removed)
        if unit.enable and not unit.is_network and not unit.mask and off:
            names.append(unit.name)
    return names


def _missing(desired: Desired, observed: Observed) -> list[str]:
    """Units that shall run, and that neither the host nor the description has."""
    written = {path.rpartition("/")[2] for path in (*(file.path for file in desired.files), *desired.links)}
    return [
        unit.name
        for unit in desired.units
        if (unit.enable or unit.command in ("start", "restart")) and not unit.mask and not unit.is_network
        if observed.units.get(unit.name, UnitState("loaded")).load == "not-found"
        and not written.intersection(models.file_names(unit.name))
    ]  # fmt: skip


def make_plan(desired: Desired, observed: Observed) -> ApplyPlan:
    """Decide what to do."""
    missing = _missing(desired, observed)
    desired = desired._replace(units=tuple(unit for unit in desired.units if unit.name not in missing))
    host = _plan_host(desired, observed)
    remove, left = _removals(desired, observed)
    written = [*(file.path for file in host.files), *(link.path for link in host.links)]
    vanish = [path for path in remove if path not in observed.manifest.replaced]
    changing = [*written, *remove]
    touched = list(dict.fromkeys([*filter(None, map(unit_of_path, changing)), *observed.manifest.pending]))
    touched += [name for name in _UPDATE_UNITS if _UPDATE_CONF in changing and name not in touched]
    stop, disable = _dropped_units(desired, observed, vanish)
    actions = []
    for unit in desired.units:
        # one that is masked can still be told to stop
        if not unit.is_network and (not unit.mask or unit.command == "stop"):
            state = observed.units.get(unit.name, UnitState())
            over = _is_over(unit, state, desired, observed.manifest)
            action = _action(unit, state, unit.name in touched, over)
            actions += [(action, unit.name)] if action else []
    gone = {*stop, *(path.rpartition("/")[2] for path in vanish)}
    actions += [
        ("try-restart", name) for name in touched if name not in gone and _has_settings(name, desired, observed)
    ]
    enable = _enable(desired, observed, remove)
    # files that only get lines are never removed
    ours = {*observed.manifest.files, *observed.manifest.links, *(file.path for file in desired.merged)}
    kinds = {path: state.kind for path, state in observed.paths.items()}
    keep = tuple(path for path in written if path not in ours and kinds.get(path) in ("file", "link"))
    pending = observed.manifest.pending
    return ApplyPlan(
        host=host._replace(
            remove=tuple(vanish),
            restore=tuple(path for path in remove if path not in vanish),
            keep=keep,
            disable=tuple(disable),
            enable=tuple(enable),
            reload=any(path.startswith(_UNIT_FOLDERS) for path in changing) or bool(pending),
        ),
        problems=(*(problem.rstrip(".") for problem in host.problems), *_owners(desired, observed)),
        missing=tuple(missing),
        left=tuple(left),
        hostname=desired.hostname if desired.hostname not in ("", observed.hostname) else "",
        passwords=tuple(_passwords(desired, observed)),
        keys=tuple(_keys(desired, observed)),
        stop=tuple(stop),
        networkd=any(path.startswith(_NETWORK_FOLDERS) for path in changing)
        or any(Unit(name).is_network for name in pending),
        actions=tuple(actions),
        touched=tuple(touched),
        manifest=_manifest(desired, {*written, *enable}, keep, observed.manifest),
    )


def _has_settings(name: str, desired: Desired, observed: Observed) -> bool:
    """Whether a unit that the description neither commands nor masks runs and has new settings."""
    if name.startswith("etcd") and name in observed.cluster:
        # all members at once would be without a majority
        return False
    settled = {unit.name for unit in desired.units if unit.command or unit.mask}
    return name not in settled and observed.units.get(name, UnitState()).running


def _manifest(desired: Desired, made: t.Collection[str], keep: t.Iterable[str], before: Manifest) -> Manifest:
    """What this call or an earlier one has made. What was there as described is somebody else's, and stays when it is
    dropped from the description: a host whose ssh.service is disabled is lost.
    """
    wanted = {file.path for file in desired.files} | set(desired.links)
    owned = {*made, *before.links}
    # enabling a unit has made its link
    owned |= {path for path in desired.links if any(_has_link(name, [path]) for name in before.enabled)}
    enabled = (unit.name for unit in desired.units if unit.enable and not unit.is_network and not unit.mask)
    return Manifest(
        files={
            file.path: hashlib.sha256(file.content).hexdigest()
            for file in desired.files
            if file.path in made or file.path in before.files
        },
        links={path: target for path, target in desired.links.items() if path in owned},
        enabled=tuple(name for name in enabled if name in made or name in before.enabled),
        started=tuple(unit.name for unit in desired.units if unit.command in ("start", "restart")),
        keys={user.name: user.ssh_authorized_keys for user in desired.users if user.ssh_authorized_keys},
        replaced=(*(path for path in before.replaced if path in wanted), *keep),
    )


def account_of(user: User) -> UserSpec:
    """A user as it is to be made."""
    options = ["--no-create-home" if user.no_create_home else "--create-home"]
    options += [f"--comment={user.gecos}"] if user.gecos else []
    options += ["--no-user-group"] if user.no_user_group or user.primary_group else []
    options += ["--system"] if user.system else []
    options += ["--no-log-init"] if user.no_log_init else []
    shell = user.shell or "/bin/bash"
    return UserSpec(user.name, user.primary_group, user.homedir, shell, user.groups, tuple(options))
