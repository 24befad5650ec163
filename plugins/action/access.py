# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action of module ``access``."""

from __future__ import annotations

import datetime
import os
import typing as t
from dataclasses import replace
from pathlib import Path

from ..module_utils._common.atomic_file import write_atomic
from ..plugin_utils import _gitignore
from ..plugin_utils._application import ClusterAction, Values

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.messages.access import ALL, DEPLOY, AccessList, Key, Limits
from ...src.flotilla.messages.errors import CtlError
from ...src.flotilla.plan.access.limits import parse_limits


def _read_key(given: Values) -> Key:
    try:
        day = datetime.date.fromisoformat(str(given["expires"]))
    except ValueError:
        raise CtlError(f"key {given['name']}: expires is {given['expires']!r}: give a day such as 2027-12-31") from None
    end = datetime.datetime.combine(day, datetime.time(), datetime.UTC)
    patterns = given["applications"] or ([] if given["role"] == DEPLOY else [ALL])
    return Key(given["name"], given["role"], tuple(patterns), int(end.timestamp()))


def _read_grants(pattern: str, given: object) -> tuple[str, ...]:
    if not isinstance(given, (list, tuple)):
        raise CtlError(f"grants of {pattern} is {given!r}: give a list, such as [port=5432]")
    return tuple(map(str, given))


def _read_limits(pattern: str, given: object) -> Limits:
    if not isinstance(given, t.Mapping):
        raise CtlError(f"limits of {pattern} is {given!r}: give a dictionary, such as {{memory: 1g}}")
    try:
        return parse_limits(given, Limits())
    except ValueError as error:
        raise CtlError(f"limits of {pattern}: {error}") from None


def _read_list(asked: Values, access: AccessList) -> AccessList:
    """Return a list with those of its parts replaced that a task has."""
    if asked["keys"] is not None:
        access = replace(access, keys=tuple(map(_read_key, asked["keys"])))
    if asked["grants"] is not None:
        access = replace(access, grants={str(name): _read_grants(name, one) for name, one in asked["grants"].items()})
    if asked["limits"] is not None:
        access = replace(access, limits={str(name): _read_limits(name, one) for name, one in asked["limits"].items()})
    return access


def _prepare_folder(folder: str) -> None:
    """Make the folder for new keys before the cluster makes one, which it shows only once."""
    try:
        os.makedirs(folder, mode=0o700, exist_ok=True)
        _gitignore.update(folder, ["/*.key"], list)
    except OSError as error:
        raise CtlError(f"cannot write new keys to {folder} ({error.strerror}): give another directory") from None


class ActionModule(ClusterAction):
    """The action that DOCUMENTATION of the module describes."""

    def act(self, cluster: Cluster, asked: Values) -> dict[str, t.Any]:
        wanted = _read_list(asked, before := cluster.read_access())
        new, folder = [one.name for one in wanted.keys if not before.find_key(one.name)], asked["directory"]
        if new and not folder:
            raise CtlError(f"the key {new[0]} is new: give directory, the controller's folder for its file")
        if new and not self._task.check_mode:
            _prepare_folder(folder)
        change = cluster.write_access(wanted, dry_run=bool(self._task.check_mode))
        files = {name: os.path.abspath(os.path.join(folder, f"{name}.key")) for name in change.issued}
        try:
            for name, text in change.issued.items():
                write_atomic(Path(files[name]), f"{text}\n", 0o600)
        except OSError as error:
            hint = f"run 'flotilla access rm {' '.join(new)}', and this task again"
            raise CtlError(f"cannot write {error.filename} ({error.strerror}): {hint}") from None
        result = {
            "changed": bool(change.changes),
            "changes": [*change.changes],
            "files": files,
            "warnings": [*change.warnings],
        }
        return {**result, "diff": {"prepared": "\n".join(change.changes)}} if self._task.diff else result
