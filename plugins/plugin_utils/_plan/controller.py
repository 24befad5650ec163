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
import sys
import time
import typing as t
import zlib
from pathlib import Path

import jinja2
from ansible.plugins.filter.core import comment

from ...module_utils._digest import sha256_of
from .._store import Store, is_writable
from .._variables import FOLDER
from .._vault import list_passwords
from .hosts import Hide, Values, Write
from .secrets import LENGTH, directory

#: Programs that run on hosts: folders with their files, by where these go. Files are named by their kinds, as Python
#: and editors put others beside them, such as x.pyc.1234 while it is being written.
PROGRAMS: dict[str, dict[str, tuple[str, ...]]] = {
    "collection": {
        "": (
            *("..", "meta/*.yml", "playbooks/**/*.yml", "plugins/**/*.py"),
            *(f"roles/**/*.{kind}" for kind in ("yml", "j2", "md", "sh", "py", "txt", "ipxe", "service")),
        ),
        "src/flotilla/": (
            "../src/flotilla",
            "__init__.py",
            *(f"{name}/**/*.py" for name in ("client", "compose", "deploy", "messages", "plan", "spec")),
        ),
    },
    "fleet": {
        "": ("../src", "flotilla/**/*.py", *(f"flotilla/cli/flotilla/page/*.{kind}" for kind in ("html", "css", "js"))),
        # a link, which ansible-galaxy drops when it installs from a relative path
        "flotilla/common/": ("../plugins/module_utils/_common", "**/*.py"),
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


def store_of(values: Values, variables: Values) -> Store:
    """Return the cluster's secrets on the controller.

    :arg values: those of the roles' variables for one host
    :arg variables: of the task
    """
    here = variables.get("playbook_dir", ".")
    return Store(
        directory=os.path.join(here, values["pki_directory"]),
        users=os.path.join(here, directory(values)),
        passphrase=str(values["pki_ca_passphrase"]),
        given=values["pki_secrets"],
        read_only=values["pki_read_only"],
        in_awx=Store.is_awx(variables),
        vault_passwords=list_passwords,
    )


class Disk:
    """The controller's disk as it was when a decision began.

    :arg folder: where relative paths of the user begin
    :arg keep: whether files are written; check mode writes none
    :arg store: reads and writes the files, which may be encrypted
    """

    def __init__(self, folder: str, keep: bool, store: Store | None = None) -> None:
        self.now = time.time()
        self._folder = folder
        self._keep = keep
        self._store = store or Store()
        self._texts: dict[str, str] = {}
        self._new_passwords: dict[str, str] = {}
        self._programs: dict[str, str] = {}
        # as Ansible renders files
        self._templates = jinja2.Environment(
            loader=jinja2.FileSystemLoader(FOLDER),
            trim_blocks=True,
            keep_trailing_newline=True,
            undefined=jinja2.StrictUndefined,
            autoescape=False,
        )
        self._templates.filters |= {"comment": comment, "to_json": json.dumps}

    def exists(self, path: str) -> bool:
        """Whether a file is there."""
        return self._store.exists(os.path.join(self._folder, path))

    def locate(self, path: str) -> str:
        """Return the absolute path of a file, as modules take it."""
        return os.path.abspath(os.path.join(self._folder, os.path.expanduser(path)))

    def list_names(self, folder: str) -> list[str]:
        """Return the names in a folder; [] if it is not there, or closed."""
        return glob.glob("*", root_dir=self.locate(folder))

    def text(self, path: str) -> str:
        """Text of a file, decrypted if it is encrypted; "" when it is not there.

        Raises OSError, and ValueError for a file that cannot be decrypted or is no text.
        """
        if not path:
            return ""
        if path not in self._texts:
            whole = os.path.join(self._folder, path)
            try:
                self._texts[path] = self._store.read(whole).decode().replace("\r\n", "\n")
            except FileNotFoundError:
                self._texts[path] = ""
            except UnicodeDecodeError:
                raise ValueError(f"{whole} is not text in UTF-8: restore the file, or remove it") from None
        return self._texts[path]

    def sha256(self, path: str) -> str:
        """Of a file, in hexadecimal digits; "" when it is not there. Raises OSError when it cannot be read."""
        return sha256_of(os.path.join(self._folder, path)) if self.exists(path) else ""

    def takes_note(self, path: str) -> bool:
        """Whether a file that is no secret, and that plays can do without, is written."""
        return self._store.takes_note(os.path.join(self._folder, path))

    def note(self, path: str, text: str) -> None:
        """Write such a file, where ``takes_note`` says so; check mode leaves it. Raises OSError."""
        if self._keep and self.takes_note(path) and self.text(path) != text:
            self._store.write(os.path.join(self._folder, path), text.encode())

    def writable(self, path: str) -> bool:
        """Whether a file that is needed during this play only can be written."""
        return is_writable(os.path.join(self._folder, os.path.expanduser(path)))

    def secret_files(self) -> dict[str, bool]:
        """The paths of the cluster's secrets, each with whether it is encrypted."""
        return self._store.secret_files()

    def encrypts(self, path: str) -> bool:
        """Whether a secret that is written to this path is encrypted. Raises as ``text`` does."""
        return self._store.password_for(os.path.join(self._folder, path)) is not None

    def unkept(self, paths: t.Iterable[str]) -> list[str]:
        """A sentence for each reason why secrets at these paths could not be written, or would be lost."""
        refused: dict[str, list[str]] = {}
        for path in dict.fromkeys(paths):
            if why := self._store.refusal(os.path.join(self._folder, path)):
                refused.setdefault(why, []).append(path)
        return [f"this play has to create or replace {', '.join(paths)}, but {why}" for why, paths in refused.items()]

    def find_exposed(self) -> list[str]:
        """Return a sentence if git would commit, or has committed, the plain text of secrets that were encrypted."""
        if not (paths := self._store.list_exposed()):
            return []
        return [
            f"git tracks {', '.join(paths)}, and would commit the plain text: run flotilla.cluster.encrypt_secrets and"
            " 'git add'. If a commit has the plain text already, replace the secrets then with flotilla.cluster.revoke"
        ]

    @property
    def new_passwords(self) -> list[str]:
        """The paths that ``commit`` will write."""
        return list(self._new_passwords)

    def new_secret(self) -> str:
        """A random password or key that is kept nowhere yet."""
        return "".join(secrets.choice(CHARACTERS) for index in range(LENGTH))

    def password(self, directory: str, name: str) -> str:
        """The password in a file of that folder, else a new one that ``commit`` stores. Raises as ``text`` does."""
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
            self._store.create(os.path.join(self._folder, path), f"{password}\n".encode())
            del self._texts[path]
            if not self.text(path).strip():
                raise ValueError(f"{path} is empty: restore it from your backup, or remove it if nothing uses it yet")
        return any(self.text(path).strip() != password for path, password in new.items())

    def refresh(self) -> None:
        """Bring the .gitignore files beside the cluster's secrets up to date; check mode leaves them."""
        if self._keep:
            self._store.refresh()

    def apply(self, writes: t.Iterable[Write | Hide]) -> None:
        """Change files in this order, each in one step; check mode leaves them. Raises as ``text`` does."""
        for write in writes if self._keep else ():
            if isinstance(write, Hide):
                folder = os.path.join(self._folder, os.path.expanduser(write.folder))
                os.makedirs(folder, mode=write.mode, exist_ok=True)
                self._store.hide(folder, write.patterns)
            elif write.text is None:
                self._store.remove(os.path.join(self._folder, write.path))
            else:
                self._store.write(os.path.join(self._folder, write.path), write.text.encode())

    def host_keys(self, host: str, path: str) -> str:
        """The lines of a file of known hosts that are about a host. Raises OSError without ssh-keygen."""
        # it fails when the file has no such host
        done = subprocess.run(["ssh-keygen", "-F", host, "-f", path], capture_output=True, text=True, check=False)
        return "".join(f"{line}\n" for line in done.stdout.splitlines() if not line.startswith("#"))

    def arguments(self) -> list[str]:
        """The command line of this run, without the program."""
        return sys.argv[1:]

    def program(self, name: str) -> str:
        """One of ``PROGRAMS``, as ``host_service`` takes it in ``trees[].packed``."""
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
        """A template of a role with these values; a name without ``.j2`` is a file and taken as it is."""
        if template.endswith(".j2"):
            return self._templates.get_template(f"{role}/templates/{template}").render(values)
        return self.text(os.path.join(FOLDER, role, "files", template))
