# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Keeps the bytecode of Ansible's modules on a host until it boots again.

Ansible sends a module as a zip of sources, and Python compiles each of them twice in every call. That is half of a
call. `plugin_utils/_cache` runs this file before Ansible's wrapper, so it imports nothing of the collection.
"""

from __future__ import annotations

import atexit
import contextlib
import gc
import hashlib
import importlib.util
import marshal
import os
import sys
import types
import zipimport

FOLDER = "/run/flotilla/bytecode"


def is_private(folder: str) -> bool:
    """Whether nobody but this user can have put code there."""
    try:
        status = os.lstat(folder)
    except OSError:
        return False
    return status.st_uid == os.geteuid() and status.st_mode == 0o040700


def compiled(source: bytes, name: str, folder: str) -> types.CodeType:
    """The code of a source. It is kept in the folder, if one is given, under the hash of all that it depends on."""
    if not folder:
        return compile(source, name, "exec", dont_inherit=True)
    given = f"{importlib.util.MAGIC_NUMBER!r} {sys.flags.optimize} {name} ".encode() + source
    path = os.path.join(folder, hashlib.sha256(given).hexdigest())
    with contextlib.suppress(OSError, EOFError, ValueError), open(path, "rb") as kept:
        code: types.CodeType = marshal.loads(kept.read())
        return code
    code, draft = compiled(source, name, ""), f"{path}.{os.getpid()}"
    # a full /run costs time, and nothing else
    with contextlib.suppress(OSError):
        with open(draft, "wb") as stream:
            marshal.dump(code, stream)
        os.rename(draft, path)
    return code


class Importer(zipimport.zipimporter):
    """Imports from a zip of sources, and compiles each at most once."""

    folder = ""
    payload = ""

    def _inside(self, fullname: str) -> str:
        return self.prefix + fullname.rpartition(".")[2] + ("/__init__.py" if self.is_package(fullname) else ".py")

    def get_filename(self, fullname: str) -> str:
        return os.path.join(self.archive, self._inside(fullname))

    def get_code(self, fullname: str) -> types.CodeType:
        return compiled(self.get_data(self.get_filename(fullname)), "/" + self._inside(fullname), self.folder)


def importer(path: str) -> Importer:
    """The hook for ``sys.path_hooks``. Raises ImportError for what is not Ansible's zip."""
    if Importer.payload not in path:
        raise ImportError(path)
    return Importer(path)


def install(make: bool, payload: str, folder: str = FOLDER) -> None:
    """Have this process use the folder.

    :arg make: whether it is made when it is missing; a call that only looks leaves nothing on a new host
    :arg payload: what the name of Ansible's zip contains
    """
    if make:
        with contextlib.suppress(OSError):
            mask = os.umask(0o022)
            try:
                os.makedirs(folder, mode=0o700)
            finally:
                os.umask(mask)
    Importer.folder = folder if is_private(folder) else ""
    Importer.payload = payload
    sys.path_hooks.insert(0, importer)
    # Collecting garbage at the end takes a tenth of a call.
    atexit.register(gc.freeze)
