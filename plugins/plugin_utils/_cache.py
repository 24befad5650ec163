# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What every play would pack and compile anew: modules and templates. A cache that fails costs time and nothing else.

They save a quarter of the processor time of an unchanged site.yml with pipelining.
What they need to know of Ansible's internals is in ``_private.py``.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import shutil
import sys
import typing as t
from pathlib import Path

import ansible.release
import jinja2
from ansible.plugins.action import ActionBase

from ..module_utils import _bytecode
from ..module_utils._host import files
from . import _private

PLUGINS = Path(__file__).resolve().parent.parent
ANSIBLE = Path(ansible.release.__file__).resolve().with_name("module_utils")
KEPT = "~/.cache/flotilla/compiled"
#: How many versions stay there, a megabyte each, for who goes back and forth between releases.
VERSIONS = 8


def version_of(folders: t.Iterable[Path]) -> str:
    """A name that changes with any source in these folders, and with the Python and Jinja that compile."""
    digest = hashlib.sha256(f"{sys.version} {jinja2.__version__}".encode())
    for folder in folders:
        for place, _folders, names in sorted(os.walk(folder)):
            for path in sorted(os.path.join(place, name) for name in names if name.endswith(".py")):
                # ctime, as an archive sets a file's other times; an editor's lock is a link to nothing
                with contextlib.suppress(OSError):
                    digest.update(f"{path} {os.stat(path).st_ctime_ns}\n".encode(errors="surrogateescape"))
    return digest.hexdigest()[:32]


# Here, so that it is worked out once a play and not in each worker.
VERSION = version_of([PLUGINS, ANSIBLE])


def folder() -> Path | None:
    """Where the controller keeps what belongs to these sources; None where it cannot, or others could write there."""
    own = Path(os.path.expanduser(KEPT), VERSION)
    with contextlib.suppress(OSError):
        own.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        if not _bytecode.is_private(str(own.parent)):
            return None
        if not own.exists():
            own.mkdir(exist_ok=True)
            for old in sorted(own.parent.iterdir(), key=os.path.getmtime)[:-VERSIONS]:
                shutil.rmtree(old)
    return own if os.path.isdir(own) else None


class Templates(jinja2.FileSystemBytecodeCache):
    """Jinja's own cache, which knows a template by the hash of its text."""

    def load_bytecode(self, bucket: jinja2.bccache.Bucket) -> None:
        try:
            super().load_bytecode(bucket)
        except Exception:  # whatever pickle makes of a damaged file
            bucket.reset()

    def dump_bytecode(self, bucket: jinja2.bccache.Bucket) -> None:
        with contextlib.suppress(OSError):
            super().dump_bytecode(bucket)


def templates() -> Templates | None:
    """The cache for an environment of Jinja."""
    kept = folder()
    return Templates(str(kept)) if kept else None


def _put(path: Path, content: bytes) -> None:
    path.parent.mkdir(mode=0o700, exist_ok=True)
    # under a name of its own first, as the workers of a play do the same
    os.rename(files.stage(f"{path.parent}/{os.getpid()}", content, 0o600, sync=False), path)


def restore(module: str, kept: Path, of_play: Path) -> None:
    """Hand a play what an earlier one has packed of a module, unless that is damaged."""
    with contextlib.suppress(OSError):
        for path in kept.glob(_private.PACKED.format(module)):
            if (of_play / path.name).exists():
                continue
            digest, _newline, packed = path.read_bytes().partition(b"\n")
            if digest == hashlib.sha256(packed).hexdigest().encode():
                _put(of_play / path.name, packed)
            else:
                path.unlink()


def keep(module: str, kept: Path, of_play: Path) -> None:
    """Keep what a play has packed of a module, behind its checksum."""
    with contextlib.suppress(OSError):
        for path in of_play.glob(_private.PACKED.format(module)):
            if not path.name.endswith((".lock", "-part")) and not (kept / path.name).exists():
                packed = path.read_bytes()
                _put(kept / path.name, hashlib.sha256(packed).hexdigest().encode() + b"\n" + packed)


def with_bytecode(wrapper: bytes, make: bool) -> bytes:
    """Ansible's wrapper of a module, which runs `module_utils/_bytecode` first. Anything else stays as it is."""
    source = Path(_bytecode.__file__).read_text(encoding="utf-8")
    return _private.with_prelude(wrapper, f"{source}\ninstall({make}, {_private.PAYLOAD!r})")


class CachedAction(ActionBase):
    """An action whose module is taken from the caches.

    :cvar changes_hosts: whether it may begin a cache on a host that has none
    """

    changes_hosts = True

    def _execute_module(self, *arguments: t.Any, **options: t.Any) -> t.Any:
        module = str(self._task.action).rpartition(".")[2]
        of_play = _private.packed_modules(ANSIBLE)
        kept = folder() if of_play else None
        if kept and of_play:
            restore(module, kept, of_play)
        result = super()._execute_module(*arguments, **options)
        if kept and of_play:
            keep(module, kept, of_play)
        return result

    def _low_level_execute_command(self, *arguments: t.Any, **options: t.Any) -> t.Any:
        if options.get("in_data"):  # with pipelining
            options["in_data"] = with_bytecode(options["in_data"], self.changes_hosts and not self._task.check_mode)
        return super()._low_level_execute_command(*arguments, **options)
