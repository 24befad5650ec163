# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Hosts that were in use before this collection came: what of theirs is kept, and how it comes back. Pure."""

from __future__ import annotations

import json
import typing as t

from .._common.layout import OPT, USR
from .before import Before
from .model import ChangePlan, Desired, FileSpec, Observed, PathState, UnitState

# What is described below these is written by roles of this collection alone.
OWN_PROGRAMS = (f"{USR.library}/", f"{OPT.library}/")
OWN_FOLDERS = ("/etc/flotilla/", *OWN_PROGRAMS)


def before_us(desired: Desired, observed: Observed) -> Before:
    """What there was before this module wrote the first file of the unit, as recorded or as it is now."""
    if observed.before is not None:
        return observed.before
    paths = [spec.path for spec in desired.files] + [spec.path for spec in desired.links]
    present = [path for path in paths if observed.at(path).kind != "absent"]
    programs = [root for root, tree in observed.trees.items() if tree.versions]
    if any(path.startswith(OWN_FOLDERS) for path in [*present, *programs]):
        # written at the first boot, or by a release that kept no record
        return Before(tuple(present))
    units = {name: observed.units.get(name, UnitState()) for name in (desired.name, *desired.sockets)}
    # one that has exited is a stand-in, as fleet_coreos_compat has for etcd: nothing runs that would have to go on
    ran = {name: unit for name, unit in units.items() if unit.running and unit.sub != "exited"}
    return Before((), {name: unit.file_state == "enabled" for name, unit in ran.items()})


def _original(path: str, before: Before, observed: Observed) -> PathState:
    """What somebody else has, or had, at a path."""
    if path in before.written:
        return observed.replaced.get(path, PathState())
    return observed.at(path)


def merge_patch(target: t.Any, patch: t.Any) -> t.Any:
    """RFC 7396: objects are merged key by key, null removes a key, anything else replaces what there was."""
    if not isinstance(patch, dict):
        return patch
    merged = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        merged[key] = merge_patch(merged.get(key), value)
        if value is None:
            del merged[key]
    return merged


def _merged(spec: FileSpec, original: PathState) -> FileSpec:
    """The file with the settings that somebody else had in it. ValueError with a sentence when it holds no object."""
    patch = json.loads(spec.content)
    try:
        settings = json.loads(original.content or b"{}")
        problem = "" if isinstance(settings, dict) else f"a {type(settings).__name__} instead of an object"
    except ValueError as error:
        settings, problem = {}, f"no JSON ({error})"
    if problem:
        raise ValueError(f"{spec.path} holds {problem}, so its settings cannot be kept: correct it or move it away.")
    merged = merge_patch(settings, patch)
    if original.content is None:
        return spec if merged == patch else spec._replace(content=_json(merged))
    content = original.content if merged == settings else _json(merged)
    closed = not original.mode & 0o044
    return spec._replace(content=content, mode=spec.mode & original.mode, sensitive=spec.sensitive or closed)


def _json(value: t.Any) -> bytes:
    return (json.dumps(value, indent=2, sort_keys=True, ensure_ascii=False) + "\n").encode()


def _never_ours(desired: Desired, observed: Observed) -> bool:
    """Whether a unit that is to be as it was before never had anything of this collection.

    Releases that kept no record, and first boots, have left files in folders of our own. Certificates are no sign, as
    other playbooks may have them, too.
    """
    marks = [path for path in desired.restore if path.startswith(OWN_FOLDERS)]
    marks += [path for path in desired.absent if path.startswith(OWN_PROGRAMS)]
    known = observed.before or observed.stamp
    return not known and not any(observed.at(path).kind != "absent" for path in marks)


def for_this_host(desired: Desired, observed: Observed) -> Desired:
    """The description with what depends on the time before: merged files, and the state to go back to.

    Raises ValueError with a sentence when a file cannot be merged.
    """
    before = before_us(desired, observed)
    files = []
    for spec in desired.files:
        one = _merged(spec, _original(spec.path, before, observed)) if spec.merge else spec
        # a file without settings is none
        if not spec.merge or json.loads(one.content) or observed.at(spec.path).kind != "absent":
            files.append(one)
    if desired.state == "restored" and desired.restore and _never_ours(desired, observed):
        unit = observed.units.get(desired.name, UnitState())
        return Desired(
            desired.name,
            enabled=unit.file_state in ("enabled", "enabled-runtime"),
            state="started" if unit.running else "stopped",
            restart="never",
        )
    if desired.state == "restored":
        ran = before.ran if observed.before else {}
        desired = desired._replace(
            state="started" if desired.name in ran else "stopped",
            enabled=ran.get(desired.name, False),
            restart="defer",
            kept_sockets={name: ran[name] for name in desired.sockets if name in ran},
        )
    if desired.state == "started" and desired.name in before.ran:
        # who has docker without its socket has a reason
        desired = desired._replace(sockets=tuple(name for name in desired.sockets if name in before.ran))
    return desired._replace(files=tuple(files))


def plan_in_use(desired: Desired, observed: Observed, plan: ChangePlan) -> ChangePlan:
    """The plan with what is kept of others, and what they get back."""
    joined = [(user.name, group) for user in plan.users for group in user.groups]
    joined += [(name, group) for name, groups in plan.memberships for group in groups]
    before = before_us(desired, observed)
    written = [*(f.path for f in plan.files), *(x.path for x in plan.links)]
    keep = [path for path in written if path not in before.written]
    after = before._replace(written=(*before.written, *keep), joined=(*before.joined, *joined))
    restore = [path for path in desired.restore if observed.replaced.get(path, PathState()).kind != "absent"]
    ours = [path for path in desired.restore if path in before.written or observed.before is None]
    kinds = {path: state.kind for path, state in observed.paths.items() if state.kind != "absent"}
    was_joined = observed.before.joined if observed.before and desired.restore else ()
    return plan._replace(
        before=after if after != before else None,
        keep=tuple(path for path in keep if kinds.get(path) in ("file", "link")),
        restore=tuple(restore),
        remove=(*plan.remove, *(path for path in ours if path in kinds and path not in restore)),
        leave=tuple((user, group) for user, group in was_joined if group in observed.users.get(user, ())),
    )
