# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What decisions need of the controller's disk: templates and files of roles, the user's files, passwords."""

from __future__ import annotations

import base64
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
LENGTH = 40
CHARACTERS = string.ascii_letters + string.digits


def kept(path: Path, keep: bool) -> str:
    """The password in the file, which is made when it is missing. Raises OSError, and ValueError for an empty one."""
    try:
        password = path.read_text(encoding="utf-8").strip()
    except FileNotFoundError:
        password = "".join(secrets.choice(CHARACTERS) for index in range(LENGTH))
        return _made(path, password) if keep else password
    if not password:
        raise ValueError(f"{path} is empty: write the password that etcd knows into it, or remove it for a new one")
    return password


def _made(path: Path, password: str) -> str:
    """Keeps the password, unless somebody else was faster, whose one counts then."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    # under a name of its own, and linked: a rename would replace the password of who was faster
    draft = files.stage(f"{path}.{secrets.token_hex(8)}", f"{password}\n".encode(), 0o600)
    try:
        os.link(draft, path)
    except FileExistsError:
        return kept(path, True)
    finally:
        os.unlink(draft)
    files.sync_folders([str(path.parent)])
    return password


def unreadable(error: OSError | ValueError) -> str:
    """Why a decision lacks something of the disk."""
    where = f"{error.filename}: {error.strerror}" if isinstance(error, OSError) else error
    return f"the controller cannot read what it needs: {where}"


class Disk:
    """The controller's disk as it was when a decision began.

    :arg folder: where relative paths of the user begin
    :arg keep: whether new passwords are kept; check mode keeps none
    :arg compiled: templates that earlier plays have compiled
    """

    def __init__(self, folder: str, keep: bool, compiled: jinja2.BytecodeCache | None = None) -> None:
        self.now = time.time()
        self._folder = folder
        self._keep = keep
        self._texts: dict[str, str] = {}
        self._passwords: dict[Path, str] = {}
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
        """Text of a file, "" when it is not there. Raises OSError and UnicodeDecodeError when it cannot be read."""
        if not path:
            return ""
        if path not in self._texts:
            try:
                self._texts[path] = Path(self._folder, path).read_text(encoding="utf-8")
            except FileNotFoundError:
                self._texts[path] = ""
        return self._texts[path]

    def sha256(self, path: str) -> str:
        """Of a file, in hexadecimal digits; "" when it is not there. Raises OSError when it cannot be read."""
        return sha256_of(os.path.join(self._folder, path)) if self.exists(path) else ""

    def write(self, path: str, text: str) -> None:
        """Makes a file what it is to be; check mode leaves it. Raises OSError."""
        if self._keep and self.text(path) != text:
            Path(self._folder, path).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            Path(self._folder, path).write_text(text, encoding="utf-8")

    def password(self, directory: str, name: str) -> str:
        """A password that is kept there. Raises OSError, and ValueError for an empty one."""
        path = Path(self._folder, directory, name)
        if path not in self._passwords:
            self._passwords[path] = kept(path, self._keep)
        return self._passwords[path]

    def commit(self) -> bool:
        """Keeps the passwords made so far, and all that is written from now on. Raises as M(password) does.

        :returns: whether another play was faster with a password, so that decisions have to be made again
        """
        self._keep, used = True, self._passwords
        self._passwords = {path: kept(path, True) if path.exists() else _made(path, new) for path, new in used.items()}
        return self._passwords != used

    def host_keys(self, host: str, path: str) -> str:
        """The lines of a file of known hosts that are about a host. Raises OSError without ssh-keygen."""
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
