# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Accounts, trees and whole plans on a host, for services, certificates and live cloud-config alike.

Decisions live in `_host/plan`.
"""

from __future__ import annotations

import contextlib
import grp
import json
import os
import pwd
import shlex
import shutil
import tempfile
import typing as t

from .. import _lock
from . import before as _host_before
from . import command, files
from .command import HostError
from .model import (
    VERSION_NAME,
    ChangePlan,
    Desired,
    DirectorySpec,
    FileSpec,
    LinkSpec,
    PathState,
    Stamp,
    TreeSpec,
    TreeState,
    UserSpec,
)

STAMP_DIRECTORY = "/run/flotilla"
TREE_TEMPORARY = ".flotilla.new"
#: How folders end that hold changes to one unit and are of no use when empty.
DROP_INS = (".service.d", ".socket.d")
LOCK_TIMEOUT = 120


# --- looking ---------------------------------------------------------------------------------------------------


def look_at_gone(path: str) -> PathState:
    """State of a path that is to be removed."""
    return PathState() if os.path.ismount(path) and not files.inside(path) else files.look(path, False)


def look_at_tree(spec: TreeSpec) -> TreeState:
    """Which versions of a tree are there, which one the link names, and whether the wanted one is whole."""
    whole = os.path.join(spec.root, spec.version)
    versions: list[tuple[float, str]] = []
    try:
        with os.scandir(spec.root) as entries:
            versions = [
                (entry.stat(follow_symlinks=False).st_mtime, entry.name)
                for entry in entries
                if VERSION_NAME.match(entry.name) and entry.is_dir(follow_symlinks=False)
            ]
    except (FileNotFoundError, NotADirectoryError):
        return TreeState()
    return TreeState(
        target=files.look(spec.link_path, False).target,
        complete=all(files.look(os.path.join(whole, path), True).content == text for path, text in spec.files.items()),
        versions=tuple(name for _mtime, name in sorted(versions, reverse=True)),
    )


def stamp_path(unit: str) -> str:
    return os.path.join(STAMP_DIRECTORY, unit + ".json")


def read_stamp(unit: str) -> Stamp | None:
    """The stamp of a unit; None when there is none or it cannot be understood (then the times decide)."""
    try:
        with open(stamp_path(unit), encoding="utf-8") as stream:
            data = json.load(stream)
        return Stamp(sha256=str(data["sha256"]), invocation=str(data["invocation"]), pending=bool(data["pending"]))
    except (OSError, ValueError, KeyError, TypeError):
        return None


def write_stamp(unit: str, stamp: Stamp) -> None:
    os.makedirs(STAMP_DIRECTORY, mode=0o755, exist_ok=True)
    files.write(stamp_path(unit), json.dumps(stamp._asdict(), sort_keys=True).encode(), 0o600)


def look_at_accounts(
    owned: t.Iterable[FileSpec | DirectorySpec], users: t.Iterable[str], groups: t.Iterable[str]
) -> tuple[dict[str, frozenset[str]], frozenset[str]]:
    """Those of these and of the owners that exist: users with the groups that they were added to, and groups."""
    owned = list(owned)
    members: dict[str, list[str]] = {}
    for name in {*groups, *(spec.group for spec in owned)}:
        with contextlib.suppress(KeyError):
            members[name] = grp.getgrnam(name).gr_mem
    known: dict[str, frozenset[str]] = {}
    for name in {*users, *(spec.owner for spec in owned)}:
        with contextlib.suppress(KeyError):
            pwd.getpwnam(name)
            known[name] = frozenset(group for group, names in members.items() if name in names)
    return known, frozenset(members)


# --- one run at a time ------------------------------------------------------------------------------------------


@contextlib.contextmanager
def locked(name: str, folder: str = "") -> t.Iterator[None]:
    """Keep other runs away from a unit, or from what else has this name. Raises HostError when one does not end.

    :arg folder: for the lock's file, in place of the one that only root may write
    """
    os.makedirs(folder or STAMP_DIRECTORY, mode=0o755, exist_ok=True)
    path = os.path.join(folder or STAMP_DIRECTORY, name + ".lock")
    while True:
        with open(os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600), "wb") as held:
            if not _lock.take(held.fileno(), LOCK_TIMEOUT):
                raise HostError(
                    f"Another run has been working on {name} on this host for more than {LOCK_TIMEOUT} s; wait until it"
                    f" ends, or find it with 'fuser {path}'"
                )
            # who had it has removed it, and somebody may have made another one since
            if not os.fstat(held.fileno()).st_nlink:
                continue
            try:
                yield
            finally:
                os.unlink(path)
            return


def clean_up(services: t.Iterable[Desired]) -> None:
    """Remove what a killed run left beside its targets. Call it within `locked`."""
    for desired in services:
        files.clean_up(spec.path for spec in desired.files)
        for tree in desired.trees:
            shutil.rmtree(os.path.join(tree.root, TREE_TEMPORARY), ignore_errors=True)


# --- writing ---------------------------------------------------------------------------------------------------


def check_content(spec: FileSpec, temporary: str, programs: t.Mapping[str, str] | None = None) -> None:
    """Run the validator of a file on its staged content. Raises HostError; says nothing of a sensitive content.

    `programs` gives the staged content of files by their paths: a validator that is itself about to be written.
    """
    if not spec.validate:
        return
    program, *words = shlex.split(spec.validate)
    argv = [(programs or {}).get(program, program), *(word.replace("%s", temporary) for word in words)]
    result = command.run(argv)
    if result.rc == 0:
        return
    said = (result.stderr.strip() or result.stdout.strip()).replace(temporary, spec.path)
    said = said.replace(os.path.basename(temporary), os.path.basename(spec.path))
    if spec.sensitive:
        said = "its output is not shown, because the file is sensitive"
    raise HostError(
        f"The new content of {spec.path} was refused by '{spec.validate}' (it ended with {result.rc}): {said}"
    )


def try_validators(plan: ChangePlan) -> None:
    """Run the validators whose programs are there on copies outside of the target directories. Raises HostError."""
    specs = [spec for spec in plan.files if spec.validate and shutil.which(spec.validate.split()[0])]
    for spec in specs:
        with tempfile.TemporaryDirectory(prefix="flotilla-") as directory:
            copy = os.path.join(directory, os.path.basename(spec.path))
            files.write(copy, spec.content, 0o600)
            check_content(spec, copy)


def _stage_files(specs: t.Sequence[FileSpec]) -> list[tuple[str, str]]:
    """Stage and validate all files before the first one is switched."""
    for spec in specs:
        os.makedirs(os.path.dirname(spec.path), mode=0o755, exist_ok=True)
    staged = {
        spec.path: files.stage(spec.path, spec.content, spec.mode, files.owner_ids(spec.owner, spec.group))
        for spec in specs
    }
    for spec in specs:
        check_content(spec, staged[spec.path], staged)
    return [(temporary, path) for path, temporary in staged.items()]


def build_tree(spec: TreeSpec) -> None:
    """Make `<root>/<version>` complete with compiled bytecode, out of sight, then move it into place."""
    final = os.path.join(spec.root, spec.version)
    temporary = os.path.join(spec.root, TREE_TEMPORARY)
    shutil.rmtree(temporary, ignore_errors=True)
    os.makedirs(spec.root, mode=0o755, exist_ok=True)
    os.mkdir(temporary, 0o755)
    staged = []
    for relative, content in spec.files.items():
        path = os.path.join(temporary, relative)
        os.makedirs(os.path.dirname(path), mode=0o755, exist_ok=True)
        staged.append((files.stage(path, content, 0o644), path))
    files.place(staged)
    if spec.compile:
        import compileall

        # stripdir/prependdir: tracebacks show the path the code runs from, not the temporary one.
        compileall.compile_dir(temporary, quiet=2, stripdir=temporary, prependdir=final)
    if os.path.lexists(final):
        shutil.rmtree(final)
    os.rename(temporary, final)
    files.sync_folders([final, spec.root])


def user_command(user: UserSpec) -> list[str]:
    """The command that makes a user."""
    values = {"gid": user.group, "groups": ",".join(user.groups), "home-dir": user.home, "shell": user.shell}
    return ["useradd", *user.options, *(f"--{name}={value}" for name, value in values.items() if value), user.name]


def _make_accounts(plan: ChangePlan) -> None:
    for group in plan.groups:
        command.must(["groupadd", "--system", group], f"Adding the group {group}")
    for user in plan.users:
        command.must(user_command(user), f"Adding the user {user.name}")
    for name, groups in plan.memberships:
        joined = ",".join(groups)
        command.must(["usermod", "--append", "--groups", joined, name], f"Adding the user {name} to {joined}")


def remember(unit: str, plan: ChangePlan) -> None:
    """Keep what is about to be replaced. A copy that is there stays: a killed run has replaced the file since."""
    if plan.before is None:
        return
    for folder in (_host_before.RECORDS, _host_before.REPLACED):
        os.makedirs(folder, mode=0o700, exist_ok=True)
    for path in plan.keep:
        if not os.path.lexists(_host_before.replaced_path(path)):
            files.copy(path, _host_before.replaced_path(path))
    _save_before(unit, plan.before)


def _save_before(unit: str, before: _host_before.Before) -> None:
    files.write(_host_before.record_path(unit), json.dumps(before._asdict()).encode(), 0o600)


def forget(unit: str, paths: t.Collection[str]) -> None:
    """Remove what is known of a unit and copies of its files, when all is as it was before, and folders left empty."""
    before = _host_before.read_before(unit)
    if before:
        # a run after one that is killed here would remove what is ours and has no copy any more
        _save_before(unit, before._replace(written=()))
    for path in [*map(_host_before.replaced_path, paths), stamp_path(unit), _host_before.record_path(unit)]:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            os.unlink(path)
    drop_ins = {os.path.dirname(path) for path in paths if os.path.dirname(path).endswith(DROP_INS)}
    copies = [*map(os.path.dirname, map(_host_before.replaced_path, paths)), _host_before.REPLACED]
    for folder in [*copies, _host_before.RECORDS, *drop_ins]:
        # what still holds something stays
        with contextlib.suppress(OSError):
            os.removedirs(folder)


def write_plan(plan: ChangePlan, prepare: t.Callable[[], None] = lambda: None) -> None:
    """Carry out everything of a plan that is not about units.

    `prepare` is called when all files are staged and none has changed yet.
    """
    _make_accounts(plan)
    for folder in plan.directories:
        files.make_directory(folder)
    try:
        staged = _stage_files(plan.files)
        prepare()
        for tree in plan.trees:
            build_tree(tree)
    except BaseException:
        files.clean_up(spec.path for spec in plan.files)
        raise
    for path in plan.remove:
        files.remove(path)
    for path in plan.restore:
        files.copy(_host_before.replaced_path(path), path)
    for user, group in plan.leave:
        command.must(["gpasswd", "--delete", user, group], f"Removing the user {user} from {group}")
    files.place(staged)
    for spec in plan.attributes:
        files.set_access(spec)
    for link in [*plan.links, *(LinkSpec(tree.link_path, tree.version) for tree in plan.switches)]:
        os.makedirs(os.path.dirname(link.path), mode=0o755, exist_ok=True)
        files.link(link.path, link.target)
    for path in plan.prune:
        shutil.rmtree(path, ignore_errors=True)
