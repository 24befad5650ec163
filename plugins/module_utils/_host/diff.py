# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What changes on a host, as Ansible prints it with --diff. Contents of sensitive files are no part of it."""

from __future__ import annotations

import hashlib
import typing as t

from .model import HIDDEN, ChangePlan, Desired, DirectorySpec, FileSpec, Observed, PathState, UnitState

DIFF_LIMIT = 100_000


def difference(name: str, before: str, after: str) -> dict[str, str]:
    """One entry of what Ansible prints."""
    return {"before_header": name, "after_header": name, "before": before, "after": after}


def _text(content: bytes | None) -> str:
    if content is None:
        return ""
    if len(content) > DIFF_LIMIT:
        return f"(not shown: {len(content)} bytes)\n"
    try:
        return content.decode()
    except UnicodeDecodeError:
        return f"(not text: {len(content)} bytes, sha256 {hashlib.sha256(content).hexdigest()[:12]})\n"


def _attributes(owner: str, group: str, mode: int) -> str:
    return f"owner: {owner}\ngroup: {group}\nmode: '{mode:04o}'\n"


def _content_difference(spec: FileSpec, present: PathState) -> dict[str, str]:
    if spec.sensitive:
        before, after = ("" if present.content is None else HIDDEN + " old content\n"), HIDDEN + " new content\n"
    else:
        before, after = _text(present.content), _text(spec.content)
    if present.kind == "link":
        before = f"(link to {present.target})\n"
    return difference(spec.path, before, after)


def of_access(spec: FileSpec | DirectorySpec, present: PathState) -> dict[str, str]:
    """Owner, group and mode of a path that gets others."""
    before = "" if present.kind == "absent" else _attributes(present.owner, present.group, present.mode)
    return difference(spec.path, before, _attributes(spec.owner, spec.group, spec.mode))


def of_paths(plan: ChangePlan, paths: t.Mapping[str, PathState]) -> list[dict[str, str]]:
    """One entry for each path that a plan changes."""
    shown = [_content_difference(spec, paths.get(spec.path, PathState())) for spec in plan.files]
    fixes: list[FileSpec | DirectorySpec] = [*plan.attributes, *plan.directories]
    shown += [of_access(spec, paths.get(spec.path, PathState())) for spec in fixes]
    links = [(link.path, link.target) for link in plan.links]
    for path, target in [*links, *((tree.link_path, tree.version) for tree in plan.switches)]:
        present = paths.get(path, PathState())
        shown.append(difference(path, f"{present.target}\n" if present.kind == "link" else "", f"{target}\n"))
    shown += [difference(path, "present\n", "absent\n") for path in (*plan.remove, *plan.prune)]
    return shown + [difference(path, "present\n", "as it was before\n") for path in plan.restore]


def differences(desired: Desired, observed: Observed, plan: ChangePlan) -> list[dict[str, str]]:
    """What changes, in the form Ansible prints with --diff: one entry for each file, one for the rest."""
    shown = of_paths(plan, observed.paths)
    before, after = _state_lines(desired, observed, plan)
    return shown if before == after else [*shown, difference(desired.name, "".join(before), "".join(after))]


def _state_lines(desired: Desired, observed: Observed, plan: ChangePlan) -> tuple[list[str], list[str]]:
    """Accounts and units before and after, as lines."""
    before = [f"user {user} in group {group}\n" for user, group in plan.leave]
    after = [f"group {name}\n" for name in plan.groups] + [f"user {user.name}\n" for user in plan.users]
    after += [f"user {name} in group {group}\n" for name, groups in plan.memberships for group in groups]
    for name in (*desired.sockets, desired.name):
        unit = observed.units.get(name, UnitState())
        enabled = unit.file_state or "not installed"
        now = unit.active
        before += [f"{name}: {enabled}, {now}\n"]
        if name in plan.enable or name in plan.reenable:
            enabled = "enabled"
        elif name in plan.disable:
            enabled = "disabled"
        if name in plan.stop_sockets or (name == desired.name and plan.action == "stop"):
            now = "inactive"
        elif name in plan.restart_sockets or (name == desired.name and plan.action == "restart"):
            now = "active, restarted"
        elif name in plan.start_sockets or (name == desired.name and plan.action == "start"):
            now = "active"
        after += [f"{name}: {enabled}, {now}\n"]
    return before, after
