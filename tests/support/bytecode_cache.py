# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Keeps the bytecode of Ansible's modules on a host until it boots again.

Ansible sends a module as a zip of sources, and Python compiles each of them twice in every call. That is half of a
call. warm_ansible.py runs this file before Ansible's wrapper, on the hosts' Python.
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

#: Not the collection's own folder, which must be missing on a host that was only looked at.
FOLDER = "/run/test-bytecode"
#: What the name of Ansible's zip contains.
PAYLOAD = "_payload.zip"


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

    def _inside(self, fullname: str) -> str:
        return self.prefix + fullname.rpartition(".")[2] + ("/__init__.py" if self.is_package(fullname) else ".py")

    def get_filename(self, fullname: str) -> str:
        return os.path.join(self.archive, self._inside(fullname))

    def get_code(self, fullname: str) -> types.CodeType:
        return compiled(self.get_data(self.get_filename(fullname)), "/" + self._inside(fullname), self.folder)


def importer(path: str) -> Importer:
    """The hook for ``sys.path_hooks``. Raises ImportError for what is not Ansible's zip."""
    if PAYLOAD not in path:
        raise ImportError(path)
    return Importer(path)


def install() -> None:
    """Have this process use the folder."""
    with contextlib.suppress(OSError):  # it is there, or this user is not root
        os.mkdir(FOLDER, mode=0o700)
    Importer.folder = FOLDER if is_private(FOLDER) else ""
    sys.path_hooks.insert(0, importer)
    # Collecting garbage at the end takes a tenth of a call.
    atexit.register(gc.freeze)
