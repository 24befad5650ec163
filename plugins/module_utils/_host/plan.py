# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The pure functions that decide what to do: `plan_host` about accounts and paths, `make_plan` about a service as well.

Nothing here touches the host.
"""

from __future__ import annotations

import hashlib
import os.path
import typing as t

from .before import Before
from .in_use import plan_in_use
from .model import (
    UNIT_DIRECTORIES,
    ChangePlan,
    Desired,
    DirectorySpec,
    FileSpec,
    Observed,
    TreeSpec,
    TreeState,
    UnitState,
    UserSpec,
)

# States of a unit file for which "systemctl enable" has nothing to do.
ENABLED_STATES = frozenset({"enabled", "static", "generated", "transient", "indirect", "alias"})
# Kernel file times lag behind the clock by up to one tick; a file this close to the start may be newer than it looks.
CLOCK_TICK = 0.01
NOTHING = Observed()


def restart_digest(desired: Desired, observed: Observed = NOTHING) -> str:
    """SHA-256 over everything a restart takes over: contents of files, link targets, versions of trees, and what was
    found of files that others write."""
    digest = hashlib.sha256()
    lines = [f"file {f.path} {hashlib.sha256(f.content).hexdigest()}" for f in desired.files if f.restart]
    lines += [f"link {x.path} {x.target}" for x in desired.links if x.restart]
    lines += [f"tree {x.root} {x.version}" for x in desired.trees if x.restart]
    for path in desired.reads:
        content = observed.at(path).content
        lines.append(f"reads {path} {'' if content is None else hashlib.sha256(content).hexdigest()}")
    for line in sorted(lines):
        digest.update(line.encode() + b"\n")
    return digest.hexdigest()


def relevant_paths(desired: Desired) -> list[str]:
    """Paths on disk whose change the running process does not see without a restart."""
    paths = [f.path for f in desired.files if f.restart]
    paths += [x.path for x in desired.links if x.restart]
    return [*paths, *(x.link_path for x in desired.trees if x.restart), *desired.reads]


def unit_file_name(unit: str) -> str:
    """The file a unit is loaded from: `web@1.service` comes from `web@.service`."""
    stem, dot, suffix = unit.rpartition(".")
    return stem.split("@", 1)[0] + "@" + dot + suffix if "@" in stem else unit


def install_section(text: bytes) -> list[str]:
    """The assignments of the [Install] sections, which decide what "systemctl enable" links."""
    lines_of_section: list[str] = []
    section = ""
    for line in text.decode("utf-8", "replace").splitlines():
        line = line.strip()
        if line.startswith("[") and line.endswith("]"):
            section = line
        elif section == "[Install]" and line and line[0] not in "#;":
            lines_of_section.append(line)
    return lines_of_section


def is_unit_path(path: str) -> bool:
    return path.startswith(UNIT_DIRECTORIES)


def own_unit_file(unit: str, desired: Desired) -> FileSpec | None:
    """The described file that a unit is loaded from, None when it comes from elsewhere, such as a package."""
    for spec in desired.files:
        if is_unit_path(spec.path) and os.path.basename(spec.path) == unit_file_name(unit):
            return spec
    return None


def is_drop_in(path: str, unit: str) -> bool:
    """Whether a path is that of a drop-in of the unit."""
    folder, name = os.path.split(path)
    return is_unit_path(path) and os.path.basename(folder) == f"{unit}.d" and name.endswith(".conf")


def _changed_since(path: str, unit: UnitState, observed: Observed) -> bool:
    return observed.at(path).changed_at > unit.started_at - CLOCK_TICK


def restart_reasons(desired: Desired, observed: Observed) -> list[str]:
    """Why the running unit does not run what is on disk (as it was found, before this call writes anything).

    The decision is made from the state of the host, never from what an earlier task did, so that a play that died
    between writing a file and the restart heals on the next run:

    * The stamp says which content the process with a given InvocationID was started with. Before a relevant file
      changes, the stamp is marked pending, so whoever died in between left a note, also when the unit has been
      restarted by somebody else with only half of the files in place.
    * Without a stamp for this very process (first run, reboot: /run is empty, restart by hand or after a crash) the
      times decide. A file that last changed before the process was forked has been read by it. ctime counts beside
      mtime: a file moved into place keeps an old mtime. systemd's own definition is not read at fork but at
      daemon-reload, hence NeedDaemonReload.
    """
    unit = observed.units.get(desired.name, UnitState())
    stamp = observed.stamp
    if stamp and stamp.pending:
        return ["an earlier run changed its files and did not get as far as the restart"]
    if stamp and stamp.invocation == unit.invocation:
        if stamp.sha256 != restart_digest(desired, observed):
            return ["it was started with other content"]
        return []
    reasons = [
        f"{path} changed after it was started"
        for path in relevant_paths(desired)
        if _changed_since(path, unit, observed)
    ]
    if unit.need_reload:
        reasons.append("its unit file changed after systemd loaded it")
    return reasons


def _access_differs(spec: FileSpec | DirectorySpec, observed: Observed) -> bool:
    """Whether owner, group, both names or numbers, or mode are others, as they are of what is not there."""
    present = observed.at(spec.path)
    owned = spec.owner in (present.owner, str(present.uid)) and spec.group in (present.group, str(present.gid))
    return not owned or present.mode != spec.mode


def _in_the_way(desired: Desired, observed: Observed) -> t.Iterator[str]:
    """A sentence for each path where something of another kind is."""
    wanted = [(file.path, "a file", ["file", "link"]) for file in desired.files]
    wanted += [(folder.path, "a directory", ["directory"]) for folder in desired.directories]
    wanted += [(link.path, f"a link to {link.target}", ["link"]) for link in desired.links]
    for path, what, kinds in wanted:
        kind = observed.at(path).kind
        if kind not in ["absent", *kinds]:
            yield f"{path} should be {what} but is a {'special file' if kind == 'other' else kind}; move it away."


def _plan_trees(desired: Desired, observed: Observed) -> tuple[list[TreeSpec], list[TreeSpec], list[str]]:
    build: list[TreeSpec] = []
    switch: list[TreeSpec] = []
    prune: list[str] = []
    for spec in desired.trees:
        present = observed.trees.get(spec.root, TreeState())
        if not present.complete:
            build.append(spec)
        if present.target != spec.version:
            switch.append(spec)
        others = [version for version in present.versions if version != spec.version]
        previous = present.target if present.target in others else (others[0] if others else "")
        prune += [os.path.join(spec.root, version) for version in others if version != previous]
    return build, switch, prune


def _plan_accounts(
    desired: Desired, observed: Observed
) -> tuple[list[str], list[UserSpec], list[tuple[str, tuple[str, ...]]]]:
    groups = [name for name in desired.groups if name not in observed.groups]
    users = [user for user in desired.users if user.name not in observed.users]
    memberships = []
    for user in desired.users:
        missing = tuple(g for g in user.groups if g not in observed.users.get(user.name, frozenset(user.groups)))
        if missing:
            memberships.append((user.name, missing))
    return groups, users, memberships


def unknown_owners(
    specs: t.Iterable[FileSpec | DirectorySpec], users: t.Collection[str], groups: t.Collection[str]
) -> t.Iterator[tuple[str, str, str]]:
    """Path, "user" or "group", and name of each owner that is none of these."""
    for spec in specs:
        for kind, name, known in (("user", spec.owner, users), ("group", spec.group, groups)):
            if name not in known and not name.isdigit():
                yield spec.path, kind, name


def _unknown_owners(desired: Desired, observed: Observed) -> list[str]:
    """Owners and groups that neither exist nor are made by this call, as sentences."""
    users = {*observed.users, *(user.name for user in desired.users)}
    groups = {*observed.groups, *desired.groups}
    problems = [
        f"{path} should belong to {kind} {name}, which does not exist; add it to {kind}s or install its package first."
        for path, kind, name in unknown_owners([*desired.directories, *desired.files], users, groups)
    ]
    return problems + [
        f"user {user.name} should be in group {group}, which does not exist; add it to groups."
        for user in desired.users
        for group in (user.group, *user.groups)
        if group not in groups
    ]


def plan_host(desired: Desired, observed: Observed) -> ChangePlan:
    """Decide about accounts, folders, files and links."""
    groups, users, memberships = _plan_accounts(desired, observed)
    right = {file for file in desired.files if observed.at(file.path).content == file.content}
    return ChangePlan(
        problems=tuple(_in_the_way(desired, observed)),
        unknown_owners=tuple(_unknown_owners(desired, observed)),
        groups=tuple(groups),
        users=tuple(users),
        memberships=tuple(memberships),
        remove=tuple(path for path in desired.absent if observed.at(path).kind != "absent"),
        directories=tuple(folder for folder in desired.directories if _access_differs(folder, observed)),
        files=tuple(file for file in desired.files if file not in right),
        attributes=tuple(file for file in desired.files if file in right and _access_differs(file, observed)),
        links=tuple(link for link in desired.links if observed.at(link.path).target != link.target),
    )


def _enable_step(unit: str, desired: Desired, observed: Observed, write: t.Sequence[FileSpec]) -> str:
    """What to do about the start of one unit at boot: "", "enable", "reenable", "disable", or "masked": impossible."""
    state = observed.units.get(unit, UnitState()).file_state
    if not desired.kept_sockets.get(unit, desired.enabled):
        return "disable" if state in ("enabled", "enabled-runtime") else ""
    own = own_unit_file(unit, desired)
    if own is None:
        # a mask of our own goes with the other files
        if state.startswith("masked") and not any(path.endswith(f"/{unit}") for path in desired.restore):
            return "masked"
        return "" if state in ENABLED_STATES else "enable"
    # From here on the unit file is ours, so its text says what systemd will see; a mask in its place is replaced.
    wanted = install_section(own.content)
    if not wanted:
        return ""
    if state not in ENABLED_STATES or (own in write and state == "static"):
        return "enable"
    before = observed.at(own.path).content
    return "reenable" if own in write and before is not None and install_section(before) != wanted else ""


def _plan_enable(
    desired: Desired, observed: Observed, write: t.Sequence[FileSpec]
) -> tuple[dict[str, list[str]], list[str]]:
    """Units by what to do about them, and problems."""
    steps: dict[str, list[str]] = {}
    for unit in (*desired.sockets, desired.name):
        steps.setdefault(_enable_step(unit, desired, observed, write), []).append(unit)
    problems = [
        f"{unit} is masked and cannot be started; run 'systemctl unmask {unit}' on the host if that is not meant to be."
        for unit in steps.get("masked", [])
        if desired.state == "started"
    ]
    return steps, problems


def _plan_sockets(
    desired: Desired, observed: Observed, write: t.Sequence[FileSpec], remove: t.Sequence[str]
) -> tuple[list[str], list[str], list[str]]:
    """Sockets to start, to restart (their own unit file or a drop-in changed), to stop."""
    start: list[str] = []
    restart: list[str] = []
    stop: list[str] = []
    for name in desired.sockets:
        unit = observed.units.get(name, UnitState())
        if desired.state == "stopped":
            if unit.running:
                stop.append(name)
            if name in desired.kept_sockets:  # anew, without our drop-ins
                start.append(name)
            continue
        if not unit.running:
            start.append(name)
            continue
        own = [spec for spec in desired.files if is_drop_in(spec.path, name)]
        own += [spec for spec in [own_unit_file(name, desired)] if spec]
        gone = [path for path in desired.absent if is_drop_in(path, name)]
        # Of a drop-in that a killed run has removed nothing is left but its note that a restart is due.
        noted = bool(gone and observed.stamp and observed.stamp.pending)
        if (
            noted
            or any(path in remove for path in gone)
            or any(spec in write or _changed_since(spec.path, unit, observed) for spec in own)
        ):
            restart.append(name)
    return start, restart, stop


def _contradictions(desired: Desired) -> list[str]:
    """Descriptions that no host can match."""
    problems: list[str] = []
    paths = [f.path for f in desired.files] + [d.path for d in desired.directories] + [x.path for x in desired.links]
    paths += [x.link_path for x in desired.trees]
    for path in sorted({p for p in paths if paths.count(p) > 1}):
        problems.append(f"{path} is described more than once in directories, files, links and trees; keep one entry.")
    for path in sorted(set(desired.absent) & set(paths)):
        problems.append(f"{path} is both described and listed in absent; keep one of them.")
    return problems


def make_plan(desired: Desired, observed: Observed) -> ChangePlan:
    """Decide what makes a host that looks like `observed` match `desired`. Pure: same input, same plan."""
    plan = plan_in_use(desired, observed, plan_host(desired, observed))
    build, switch, prune = _plan_trees(desired, observed)
    steps, masked = _plan_enable(desired, observed, plan.files)
    plan = plan._replace(
        problems=(*_contradictions(desired), *plan.problems, *masked),
        trees=tuple(build),
        switches=tuple(switch),
        prune=tuple(prune),
        enable=tuple(steps.get("enable", ())),
        reenable=tuple(steps.get("reenable", ())),
        disable=tuple(steps.get("disable", ())),
    )
    touched = [*(f.path for f in plan.files), *plan.remove, *plan.restore]
    reload_units = any(is_unit_path(path) for path in touched) or any(u.need_reload for u in observed.units.values())
    return _plan_unit(desired, observed, plan._replace(reload=reload_units))


def _reasons(desired: Desired, observed: Observed, plan: ChangePlan) -> list[str]:
    """Why the running unit has to restart, but for its sockets."""
    reasons = [f"{f.path} changes" for f in plan.files if f.restart]
    reasons += [f"{x.path} changes" for x in plan.links if x.restart]
    reasons += [f"{x.root}/{x.version} is damaged" for x in plan.trees if x.restart and x not in plan.switches]
    reasons += [f"{x.link_path} changes" for x in plan.switches if x.restart]
    reasons += [f"{path} is removed" for path in plan.remove]
    # What an administrator has changed since the start is no reason to stop what runs.
    if observed.stamp or desired.name not in (plan.before or observed.before or Before()).ran:
        return reasons or restart_reasons(desired, observed) or list(observed.broken)
    return reasons


def _plan_unit(desired: Desired, observed: Observed, plan: ChangePlan) -> ChangePlan:
    """The plan with what is to be done with the unit and its sockets."""
    start_sockets, restart_sockets, stop_sockets = _plan_sockets(desired, observed, plan.files, plan.remove)
    unit = observed.units.get(desired.name, UnitState())
    reasons: list[str] = []
    if unit.running and desired.state == "started":
        reasons = _reasons(desired, observed, plan)
        reasons += [f"{name} has to be started before it" for name in (*start_sockets, *restart_sockets)]
    due = bool(reasons) and desired.restart != "never"
    action = "none"
    if desired.state == "stopped":
        action = "stop" if unit.running or unit.active == "activating" else "none"
    elif not unit.running:
        action = "start"
    elif due and desired.restart == "auto":
        action = "restart"
    if action == "none" and unit.running:
        # systemd refuses to start a socket whose service runs already; it waits for the restart of the service.
        start_sockets, restart_sockets = [], []
    return plan._replace(
        start_sockets=tuple(start_sockets),
        restart_sockets=tuple(restart_sockets),
        stop_sockets=tuple(stop_sockets),
        action=action,
        restart_due=due and action != "restart",
        reasons=tuple(reasons),
    )
