# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Delivers the project's files into one volume, and tells whether containers have written to it."""

from __future__ import annotations

import contextlib
import hashlib
import json
import tempfile
import time
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from ...common.atomic_file import write_atomic
from ...spec.project_files import FILE, FOLDER, ProjectFiles, Stat, unpack
from .folder import Folder, read_stamp, write_stamp
from .merge import Listing, Merge, is_same, list_journals, list_parents, list_written, plan_merge

RECORD = "flotilla-files.json"


@dataclass(frozen=True)
class Record:
    """What was delivered last. It lies beside the volume's data, where no container sees it.

    :ivar version: of the archive; "" while a delivery is under way
    :ivar previous: the version before that
    :ivar held: paths at which the volume has kept its own content in place of the project's
    :ivar mount_points: paths at which containers have other mounts
    """

    version: str = ""
    previous: str = ""
    base: Listing = field(default_factory=dict)
    held: Sequence[str] = ()
    mount_points: Sequence[str] = ()


@dataclass(frozen=True)
class _Delivery:
    """The steps from what a volume has (``before``, ``present``) to its next record."""

    before: Record
    after: Record
    present: Listing
    merge: Merge
    contents: Mapping[str, memoryview]


def name_version(files: ProjectFiles) -> str:
    """Return a word that stands for the content of an archive."""
    return hashlib.sha256(" ".join(files.parts).encode()).hexdigest()[:32]


def read_archive(files: ProjectFiles) -> tuple[dict[str, Stat], dict[str, memoryview]]:
    """Return the entries of a tree and their contents. Raises OSError."""
    return unpack(b"".join(Path(part).read_bytes() for part in files.parts))


def _show(files: ProjectFiles, paths: Sequence[str]) -> str:
    first = files.source if files.file else f"{files.source.rstrip('/')}/{paths[0]}"
    return first.encode(errors="replace").decode() + (f" (and {len(paths) - 1} more)" if paths[1:] else "")


class ProjectVolume:
    """A volume with its data in ``root``, and the engine's folder ``beside`` them. All methods raise OSError."""

    def __init__(self, root: Path, beside: Path) -> None:
        self._folder, self._beside = Folder(root), beside

    def _read_record(self) -> Record | None:
        # then the stamps say what is the project's, and all else is kept
        with contextlib.suppress(FileNotFoundError, ValueError, TypeError):
            record = Record(**json.loads((self._beside / RECORD).read_bytes()))
            return replace(record, base={path: Stat(*row) for path, row in record.base.items()})
        return None

    def _save(self, record: Record) -> None:
        write_atomic(self._beside / RECORD, json.dumps(vars(record)), 0o600)

    def is_written(self) -> bool:
        """Whether it holds anything else than was delivered."""
        record = self._read_record() or Record()
        present = self._folder.scan([record.base], record.mount_points)
        written = list_written(record.base, present) - self._folder.untouched
        return bool(written if record.version else written.intersection(present))

    def _is_current(self, files: ProjectFiles, record: Record) -> bool:
        has_version = record.version == name_version(files) and read_stamp(self._folder.root) in ("", record.version)
        return not files.parts or (has_version and not (record.held and files.overwrites))

    def _plan(self, files: ProjectFiles, known: Record | None, may_go_back: bool) -> _Delivery:
        """Return the steps to a new version. Raises OSError if an edit would replace what a container has written."""
        record, version, stamp = known or Record(), name_version(files), read_stamp(self._folder.root)
        wanted, contents = read_archive(files)
        present = self._folder.scan([record.base, wanted, list_journals(wanted)], record.mount_points)
        base, held = dict(record.base), set(record.held)
        # A move, a failover or a restore has brought these data. Their service has to start, whatever they hold.
        has_arrived = not known or bool(record.version and stamp not in ("", record.version))
        if has_arrived and stamp == version:
            base = dict(wanted)
        elif has_arrived and not stamp and list_written({}, present):
            base, held = dict(wanted), set(wanted)  # copied from elsewhere: files of two databases must never mix
        elif has_arrived or not record.version:
            base = {path: one for path, one in base.items() if path in present}
        if files.overwrites:
            base, held = {path: one for path, one in base.items() if path not in held}, set()
        base |= {path: present[path] for path in self._folder.untouched if not is_same(base.get(path), present[path])}
        merge = plan_merge(base, wanted, present)
        conflicts = sorted({*merge.conflicts} - {*merge.mixed})
        kept = [path for path in conflicts if not (files.overwrites and present[path].kind == FILE)]
        may_refuse = not (has_arrived or (may_go_back and version == record.previous))
        if merge.mixed and may_refuse and version != record.version:
            raise OSError(
                f"{_show(files, merge.mixed)} was edited in the project, and belongs to a database that a container has"
                " written to: move your own database out of that folder; the container's then stays whole"
            )
        if kept and may_refuse:
            other = "remove it in the container" if files.overwrites else "allow it with overwrite_files in x-flotilla"
            raise OSError(
                f"{_show(files, kept)} was edited in the project, and would replace what a container has written: undo"
                f" the edit, take that version with 'flotilla volume cp {files.volume}: DIR', or {other}"
            )
        spared = {*kept, *merge.mixed}
        merge.write = {path: one for path, one in merge.write.items() if spared.isdisjoint([path, *list_parents(path)])}
        differing = (
            path for path in wanted if path not in merge.write and not is_same(wanted[path], present.get(path))
        )
        previous = record.previous if record.version in ("", version) else record.version
        after = Record(version, previous, wanted, sorted({*held, *spared}.intersection(differing)), record.mount_points)
        return _Delivery(replace(record, base=base), after, present, merge, contents)

    def check(self, files: ProjectFiles) -> None:
        """Raise OSError if :meth:`deliver` would refuse these files."""
        if (record := self._read_record()) and not self._is_current(files, record):
            self._plan(files, record, may_go_back=False)

    def deliver(
        self, files: ProjectFiles, mount_points: Iterable[str], mounted: Collection[str], may_go_back: bool
    ) -> list[str]:
        """Bring the project's edits into the volume, all or none; returns sentences for the service's log.

        :param mount_points: paths at which the container has other mounts
        :param mounted: paths that containers mount by themselves
        :param may_go_back: whether the version before is delivered around what containers have written, and not refused
        """
        known, said = self._read_record(), []
        record = known or Record()
        if not self._is_current(files, record):
            delivery = self._plan(files, known, may_go_back)
            record, said = delivery.after, self._keep_replaced(files, delivery)
            self._carry_out(delivery, mounted)
        if (record := replace(record, mount_points=sorted({*record.mount_points, *mount_points}))) != known:
            self._save(record)
        if record.held:
            hint = "to get the project's version, use overwrite_files in x-flotilla"
            said.append(f"{_show(files, record.held)} stays as the volume {files.volume} has it: {hint}")
        return said

    def _keep_replaced(self, files: ProjectFiles, delivery: _Delivery) -> list[str]:
        """Copy the container's files that are about to be replaced, and return the sentence that says where to."""
        if not (replaced := [path for path in delivery.merge.conflicts if path in delivery.merge.write]):
            return []
        place = Path(tempfile.mkdtemp(prefix=time.strftime("replaced-%Y%m%dT%H%M%S-"), dir=self._beside))
        for path in replaced:
            self._folder.copy_out(path, place / path)
        where = f"{place.name}, beside the data of the volume {files.volume}"
        return [f"{_show(files, replaced)} is overwritten; the container's version is kept in {where}"]

    def _carry_out(self, delivery: _Delivery, mounted: Collection[str]) -> None:
        merge, folder, before = delivery.merge, self._folder, delivery.before
        # from this record, and from the stamps, the next delivery goes on after an interruption
        added = {path: one for path, one in merge.write.items() if path not in delivery.present}
        self._save(replace(before, version="", previous=delivery.after.previous, base={**before.base, **added}))
        for path in merge.remove:
            if path not in mounted or delivery.present[path].kind != FOLDER:
                folder.remove(path)
        for path, entry in merge.write.items():
            now = delivery.present.get(path)
            if now and now.kind != entry.kind:
                folder.remove(path)
            is_in_place = path in mounted and now and now.kind == entry.kind == FILE
            (folder.rewrite if is_in_place else folder.write)(path, entry, delivery.contents[path])
        for path, entry in merge.adjust.items():
            folder.adjust(path, entry)
        write_stamp(folder.root, delivery.after.version)
        self._save(delivery.after)
