# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What decisions need of the controller's disk: templates and files of roles, the user's files, passwords."""

from __future__ import annotations

import base64
import contextlib
import glob
import json
import os
import secrets
import string
import subprocess
import time
import typing as t
import zlib
from pathlib import Path

import jinja2
from ansible.plugins.filter.core import comment

from ...module_utils._digest import sha256_of
from ...module_utils._host import files
from .._variables import FOLDER
from .._vault import Vault
from .hosts import Write
from .secrets import LENGTH

#: Programs that run on hosts: folders with their files, which are all but compiled ones, by where these go.
PROGRAMS: dict[str, dict[str, tuple[str, ...]]] = {
    "collection": {"": ("..", "meta/*.yml", "playbooks/**/*.yml", "plugins/**/*.py", "roles/**/*.*[!c]")},
    "fleet": {
        "": ("../fleet", "flotilla_fleet/**/*.*[!c]"),
        # a link, which ansible-galaxy drops when it installs from a relative path
        "flotilla_fleet/unit/": ("../plugins/module_utils/_unit", "*.py"),
    },
    "pki": {
        "": (
            "../plugins",
            *(f"module_utils/_pki/{name}.py" for name in ("certificates", "renewal")),
            *(f"module_utils/_host/{name}.py" for name in ("before", "command", "files", "model")),
        ),
        "_pki/": ("pki/files", "renewal.py"),
    },
}
# A fortieth more than the best, in a quarter of the time.
LEVEL = 5

# 40 of 62 characters are 238 bits, which nobody guesses, whatever the hash
CHARACTERS = string.ascii_letters + string.digits


def unreadable(error: OSError | ValueError) -> str:
    """Why a decision lacks something of the disk."""
    where = f"{error.filename}: {error.strerror}" if isinstance(error, OSError) else error
    return f"the controller cannot read what it needs: {where}"


class Disk:
    """The controller's disk as it was when a decision began.

    :arg folder: where relative paths of the user begin
    :arg keep: whether files are written; check mode writes none
    :arg compiled: templates that earlier plays have compiled
    :arg vault: decrypts and encrypts files with the play's vault passwords
    """

    def __init__(
        self, folder: str, keep: bool, compiled: jinja2.BytecodeCache | None = None, vault: Vault | None = None
    ) -> None:
        self.now = time.time()
        self._folder = folder
        self._keep = keep
        self._vault = vault or Vault()
        self._texts: dict[str, str] = {}
        self._new_passwords: dict[str, str] = {}
        self._programs: dict[str, str] = {}
        # as Ansible renders files
        self._templates = jinja2.Environment(
            loader=jinja2.FileSystemLoader(FOLDER),
            bytecode_cache=compiled,
            trim_blocks=True,
            keep_trailing_newline=True,
            undefined=jinja2.StrictUndefined,
            autoescape=False,
        )
        self._templates.filters |= {"comment": comment, "to_json": json.dumps}

    def exists(self, path: str) -> bool:
        """Whether a file is there."""
        return os.path.exists(os.path.join(self._folder, path))

    def text(self, path: str) -> str:
        """Text of a file, decrypted if ansible-vault has encrypted it; "" when it is not there.

        Raises OSError, and ValueError for a file that cannot be decrypted or is no text.
        """
        if not path:
            return ""
        if path not in self._texts:
            whole = os.path.join(self._folder, path)
            try:
                self._texts[path] = self._vault.read(whole).decode().replace("\r\n", "\n")
            except FileNotFoundError:
                self._texts[path] = ""
            except UnicodeDecodeError:
                raise ValueError(f"{whole} is not text in UTF-8: restore the file, or remove it") from None
        return self._texts[path]

    def sha256(self, path: str) -> str:
        """Of a file, in hexadecimal digits; "" when it is not there. Raises OSError when it cannot be read."""
        return sha256_of(os.path.join(self._folder, path)) if self.exists(path) else ""

    def write(self, path: str, text: str) -> None:
        """Makes a file what it is to be; check mode leaves it. Raises OSError."""
        if self._keep and self.text(path) != text:
            Path(self._folder, path).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            Path(self._folder, path).write_text(text, encoding="utf-8")

    def new_secret(self) -> str:
        """A random password or key that is kept nowhere yet."""
        return "".join(secrets.choice(CHARACTERS) for index in range(LENGTH))

    def password(self, directory: str, name: str) -> str:
        """The password in a file of that folder, else a new one that M(commit) stores. Raises as M(text) does."""
        path = os.path.join(directory, name)
        return self.text(path).strip() or self._new_passwords.setdefault(path, self.new_secret())

    def commit(self) -> bool:
        """Store the new passwords. Call it only when the preflight has passed: a refused play leaves none behind.

        Raises OSError, and ValueError where the file of a password is empty.

        :returns: whether another play was faster with a password, so that decisions have to be made again
        """
        if not self._keep:
            return False
        new, self._new_passwords = self._new_passwords, {}
        for path, password in new.items():
            self._create(os.path.join(self._folder, path), f"{password}\n".encode())
            del self._texts[path]
            if not self.text(path).strip():
                raise ValueError(f"{path} is empty: restore it from your backup, or remove it if nothing uses it yet")
        return any(self.text(path).strip() != password for path, password in new.items())

    def _create(self, path: str, content: bytes) -> None:
        """Write a file unless it exists. It is linked into place, as a rename would replace that of a faster play."""
        os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
        draft = files.stage(f"{path}.{secrets.token_hex(8)}", self._vault.protect(path, content), 0o600)
        try:
            with contextlib.suppress(FileExistsError):  # the file of the faster play counts
                os.link(draft, path)
        finally:
            os.unlink(draft)
        files.sync_folders([os.path.dirname(path)])

    def apply(self, writes: t.Iterable[Write]) -> None:
        """Change files in this order, each in one step; check mode leaves them. Raises as M(text) does."""
        for write in writes if self._keep else ():
            path = os.path.join(self._folder, write.path)
            if write.text is None:
                os.unlink(path)
            else:
                self._vault.write(path, write.text.encode())

    def host_keys(self, host: str, path: str) -> str:
        """The lines of a file of known hosts that are about a host. Raises OSError without ssh-keygen."""
        # it fails when the file has no such host
        done = subprocess.run(["ssh-keygen", "-F", host, "-f", path], capture_output=True, text=True, check=False)
        return "".join(f"{line}\n" for line in done.stdout.splitlines() if not line.startswith("#"))

    def program(self, name: str) -> str:
        """One of M(PROGRAMS), as C(host_service) takes it in C(trees[].packed)."""
        if name not in self._programs:
            texts = {
                place + path: Path(FOLDER, folder, path).read_text(encoding="utf-8")
                for place, (folder, *patterns) in PROGRAMS[name].items()
                for pattern in patterns
                for path in glob.glob(pattern, root_dir=os.path.join(FOLDER, folder), recursive=True)
            }
            packed = zlib.compress(json.dumps(texts, sort_keys=True).encode(), LEVEL)
            self._programs[name] = base64.b64encode(packed).decode()
        return self._programs[name]

    def render(self, role: str, template: str, values: t.Mapping[str, t.Any]) -> str:
        """A template of a role with these values; a name without C(.j2) is a file and taken as it is."""
        if template.endswith(".j2"):
            return self._templates.get_template(f"{role}/templates/{template}").render(values)
        return self.text(os.path.join(FOLDER, role, "files", template))
