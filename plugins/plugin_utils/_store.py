# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Reads and writes the controller's secrets: files that may be encrypted, or variables that take their place.

docs/secrets.md describes this for users. Every secret is written here, so that it is encrypted where the run has a
password, and hidden from git where it has none. Git never sees ``fleetctl.conf``, ``keys.json``, discovery tokens,
the documents and keys in ``.cloud-config/``, or snapshots of etcd.

A cluster's folder has these files. The machines have all but ``NAME-ca.key`` and ``root``, and of the old and next
values only those of ``files``.

``NAME-ca.key``, ``NAME-ca.crt``
    a CA's private key, and its certificate, which is public and never encrypted
``etcd-users/files``
    the key that encrypts the files and passwords of services
``etcd-users/fleet-api``, ``fleet-engine``
    the passwords of fleet's users in etcd
``etcd-users/root``
    the password of etcd's user root; those of each machine and of ``fleet-upkeep`` are derived from it
``etcd-users/fleet-machine-ID``
    the password of a machine that was recovered
``etcd-users/*.old``, ``*.next``
    values from before a rotation that are still needed, and the next key during one
``keys.json``
    a local copy of the members' list of host keys, for plays that reach no member, as with ``--limit``
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import os
import secrets
import typing as t

from ..module_utils._host import files
from . import _gitignore, _vault
from ._vault import Password

VAULT_HEADER = b"$ANSIBLE_VAULT;"
PLAIN_KEY, ENCRYPTED_KEY = b"-----BEGIN PRIVATE KEY-----", b"-----BEGIN ENCRYPTED PRIVATE KEY-----"
#: Vault id of the files that pki_ca_passphrase encrypts.
PASSPHRASE_ID = "pki_ca_passphrase"
#: Name of the folder of passwords, in pki_directory and in the keys of pki_secrets.
USERS = "etcd-users"

# Patterns of git. Those of secrets also match NAME.old, NAME.next and an editor's copies.
#: Files that hold no secret, and that only this controller needs.
LOCAL = ("/keys.json*", "/fleetctl.conf", "/fleetctl.*.conf", "/.rotation")
#: The ranges of the network: no secret, and for all controllers.
RANGES = "network.json"
#: The secrets in pki_directory, and those in the folder of passwords.
KEYS, PASSWORDS = ("/*.key*",), ("/root*", "/files*", "/fleet-*")
#: What is being written.
DRAFTS = "/.flotilla.*"
#: Most CI services set the first. The others are those of Jenkins, Azure Pipelines, TeamCity and AWS CodeBuild.
_CI_VARIABLES = ("CI", "JENKINS_NODE_COOKIE", "TF_BUILD", "TEAMCITY_VERSION", "CODEBUILD_BUILD_ID")


def _begins(path: str, *headers: bytes) -> bool:
    try:
        with open(path, "rb") as stream:
            return stream.read(max(map(len, headers))).startswith(headers)
    except OSError:  # what cannot be read does not count as encrypted, and so stays hidden from git
        return False


def _is_encrypted(path: str) -> bool:
    return _begins(path, VAULT_HEADER, ENCRYPTED_KEY)


def _is_secret(path: str) -> bool:
    return not path.endswith(".crt") and not _gitignore.matches(os.path.basename(path), (*LOCAL, f"/{RANGES}"))


def _names(folder: str) -> list[str]:
    names = os.listdir(folder) if os.path.isdir(folder) else []
    return sorted(name for name in names if not _gitignore.matches(name, [DRAFTS, "/.gitignore"]))


def is_writable(path: str) -> bool:
    """Return whether this user can create or replace a file, with the folders that it lacks."""
    folder = os.path.dirname(os.path.abspath(path))
    while not os.path.exists(folder):
        folder = os.path.dirname(folder)
    return os.access(folder, os.W_OK | os.X_OK)


def _is_ci_job() -> bool:
    """Return whether this is a job of a CI service. molecule's clusters end with the job, as their secrets do."""
    is_job = any(os.environ.get(name, "").lower() not in ("", "0", "false") for name in _CI_VARIABLES)
    return is_job and "MOLECULE_EPHEMERAL_DIRECTORY" not in os.environ


def _with_passphrase(key: bytes, passphrase: bytes) -> bytes:
    from cryptography.hazmat.primitives import serialization

    encryption = serialization.BestAvailableEncryption(passphrase)
    loaded = serialization.load_pem_private_key(key, None)
    return loaded.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption)


@dataclasses.dataclass(frozen=True)
class Store:
    """The controller's files, in plain text whether they are encrypted or not.

    Methods raise OSError, and ValueError with a sentence for a file that cannot be decrypted or must not be written.

    :ivar directory: pki_directory
    :ivar users: the folder of passwords; "" for ``USERS`` in ``directory``
    :ivar passphrase: pki_ca_passphrase
    :ivar given: pki_secrets
    :ivar read_only: pki_read_only
    :ivar in_awx: whether the play runs in a copy of the project that is deleted afterwards
    :ivar vault_passwords: returns those of the run
    """

    directory: str = ""
    users: str = ""
    passphrase: str = dataclasses.field(default="", repr=False)
    given: t.Mapping[str, t.Any] = dataclasses.field(default_factory=dict, repr=False)
    read_only: bool | None = None
    in_awx: bool = False
    vault_passwords: t.Callable[[], list[Password]] = list

    @staticmethod
    def is_awx(variables: t.Container[str]) -> bool:
        """Return whether a task's variables are those of a job of AWX or Ansible Automation Platform."""
        return "awx_job_id" in variables or "tower_job_id" in variables

    def path(self, name: str) -> str:
        """Return the absolute path of a file by its name in pki_secrets, such as ``etcd-users/root``."""
        folder, _slash, rest = name.partition("/")
        moved = folder == USERS and self.users
        return os.path.abspath(os.path.join(self.users, rest) if moved else os.path.join(self.directory, name))

    @functools.cached_property
    def _patterns(self) -> dict[str, tuple[str, ...]]:
        """Patterns of git by the cluster's folders, which may be the same one."""
        top, users = self.path(""), self.path(f"{USERS}/")
        own = {users: PASSWORDS, top: (*KEYS, *LOCAL, *(PASSWORDS if top == users else ()))}
        return own if self.directory else {}

    # --- reading ---

    @functools.cached_property
    def _given(self) -> dict[str, bytes]:
        texts = {name: str(one or "") for name, one in self.given.items()}
        # lookups strip the last line break, which hosts have
        return {self.path(name): (text and f"{text.rstrip()}\n").encode() for name, text in texts.items()}

    def _passwords(self) -> t.Iterator[Password]:
        if self.passphrase:
            yield Password(PASSPHRASE_ID, self.passphrase.encode())
        yield from self.vault_passwords()

    def _decrypt(self, path: str, content: bytes) -> tuple[bytes, Password]:
        for password in self._passwords():
            if (plain := _vault.decrypt(content, password)) is not None:
                return plain, password
        if content.split()[0].endswith(f";{PASSPHRASE_ID}".encode()):
            seen = "another one" if self.passphrase else "none"
            raise ValueError(f"{path} is encrypted with a passphrase, and this run has {seen}: set pki_ca_passphrase")
        raise ValueError(
            f"{path} is encrypted with ansible-vault, and no vault password of this run decrypts it: give the"
            " right one with --ask-vault-pass or --vault-password-file, or restore the file if it is damaged. If"
            " the password is lost, move the folder away and run flotilla.cluster.recover_secrets"
        )

    def exists(self, path: str) -> bool:
        """Return whether there is such a file, or a variable in its place."""
        return os.path.abspath(path) in self._given or os.path.exists(path)

    def read(self, path: str) -> bytes:
        """Return the content of a file, or of the variable in its place."""
        content = self._given.get(os.path.abspath(path))
        if content is None:
            with open(path, "rb") as stream:
                content = stream.read()
        return self._decrypt(path, content)[0] if content.startswith(VAULT_HEADER) else content

    def secret_files(self) -> dict[str, bool]:
        """Return the paths of the cluster's secrets on disk, each with whether it is encrypted."""
        paths = [
            os.path.join(folder, name)
            for folder, patterns in self._patterns.items()
            for name in _names(folder)
            if _gitignore.matches(name, patterns)
        ]
        return {path: _is_encrypted(path) for path in paths if _is_secret(path) and os.path.isfile(path)}

    def list_exposed(self) -> list[str]:
        """Return the secrets that were decrypted by hand while git tracks them, which no .gitignore hides."""
        plain = [path for path, is_encrypted in self.secret_files().items() if not is_encrypted]
        headers = (VAULT_HEADER.decode(), ENCRYPTED_KEY.decode())
        return [
            os.path.join(folder, name)
            for folder in self._patterns
            if (names := [os.path.basename(path) for path in plain if os.path.dirname(path) == folder])
            for name in _gitignore.list_once_containing(folder, names, headers)
        ]

    # --- encrypting ---

    def password_for(self, path: str) -> Password | None:
        """Return what encrypts a file when it is written: the password it has, else for a secret that of the folder."""
        folder, secret = os.path.dirname(path), _is_secret(path)
        models = [path, *(os.path.join(folder, name) for name in (_names(folder) if secret else ()))]
        if model := next((one for one in models if _begins(one, VAULT_HEADER)), None):
            with open(model, "rb") as stream:
                return self._decrypt(model, stream.read())[1]
        if not secret:
            return None
        return next(self._passwords()) if self.passphrase else self._chosen_vault_password()

    def _chosen_vault_password(self) -> Password | None:
        passwords = self.vault_passwords()
        label = _vault.read_encrypt_identity() if passwords else ""
        chosen = [one for one in passwords if one.label == label or not label]
        if passwords and len({one.secret for one in chosen}) != 1:
            labels = ", ".join(one.label for one in passwords)
            raise ValueError(
                f"it is not clear which vault password of this run ({labels}) is to encrypt new secrets: set"
                " ANSIBLE_VAULT_ENCRYPT_IDENTITY to one of these vault ids"
            )
        return next(iter(chosen), None)

    def _protected(self, path: str, content: bytes) -> bytes:
        password = self.password_for(path)
        # only a file that it decrypts shows that a password has no typo
        is_first = os.path.dirname(os.path.abspath(path)) in self._patterns and not any(self.secret_files().values())
        if password and password.is_typed and is_first:
            _vault.confirm(password)
        if self.passphrase and content.startswith(PLAIN_KEY):
            content = _with_passphrase(content, self.passphrase.encode())
        if password is None or (password.label == PASSPHRASE_ID and content.startswith(ENCRYPTED_KEY)):
            return content
        return _vault.encrypt(content, password)

    # --- writing ---

    def refusal(self, path: str) -> str:
        """Return why a secret or a CA's certificate would not be kept at a path, and what to do; "" if it would."""
        path = os.path.abspath(path)
        of_cluster = os.path.dirname(path) in self._patterns
        if path in self._given or (self.given and of_cluster and self.read_only is None):
            return (
                "the cluster's secrets come from pki_secrets, which a play cannot change: add what is missing there, or"
                " write its values to files and run the play without it"
            )
        elsewhere = "run the play once in a writable checkout, and commit the result"
        if self.read_only:
            return f"pki_read_only is set: {elsewhere}"
        if self.in_awx and self.read_only is None:
            return (
                f"AWX deletes its copy of the project after the job: {elsewhere}, or set pki_read_only to false if the"
                " folder is on a volume that stays"
            )
        if of_cluster and self.read_only is None and _is_ci_job():
            return (
                f"a CI job loses its checkout: {elsewhere}, or set pki_read_only to false if the job commits the folder"
                " or throws the cluster away"
            )
        if not is_writable(path):
            return f"this user cannot write there: {elsewhere}"
        try:
            self.password_for(path)
        except ValueError as error:
            return str(error)
        return ""

    def hide(self, folder: str, patterns: t.Iterable[str] = (), plain: str = "") -> None:
        """Make git ignore the files of a folder that match these patterns, except those that are encrypted.

        :arg plain: the name of a file that is about to get a plain text
        """

        def visible() -> list[str]:
            names = [name for name in _names(folder) if name != plain or name.endswith(".crt")]
            return [name for name in names if name.endswith(".crt") or _is_encrypted(os.path.join(folder, name))]

        os.makedirs(folder, mode=0o700, exist_ok=True)
        _gitignore.update(folder, [DRAFTS, *self._patterns.get(os.path.abspath(folder), ()), *patterns], visible)

    def refresh(self) -> None:
        """Bring the .gitignore files of the cluster's folders up to date, where this user may."""
        for folder in self._patterns:
            path = os.path.join(folder, ".gitignore")
            if os.path.isdir(folder) and os.access(path if os.path.exists(path) else folder, os.W_OK):
                self.hide(folder)

    @contextlib.contextmanager
    def _changing(self, path: str, content: bytes = VAULT_HEADER) -> t.Iterator[None]:
        """Around a change of a file: git ignores a plain text before it is there, and sees an encrypted one after."""
        if not _gitignore.matches(os.path.basename(path), (*LOCAL, f"/{RANGES}")) and (why := self.refusal(path)):
            raise ValueError(f"{path} has to be written, but {why}")
        folder, name = os.path.split(os.path.abspath(path))
        covered = not _is_secret(path) or _gitignore.matches(name, self._patterns.get(folder, ()))
        own = [] if covered else [f"/{_gitignore.literal(name)}*"]
        self.hide(folder, own, "" if content.startswith((VAULT_HEADER, ENCRYPTED_KEY)) else name)
        yield
        self.hide(folder)

    def write(self, path: str, content: bytes) -> None:
        """Replace a file in one step, encrypted with what ``password_for`` returns."""
        protected = self._protected(path, content)
        with self._changing(path, protected):
            files.write(path, protected, 0o644 if path.endswith(".crt") else 0o600)

    def create(self, path: str, content: bytes) -> None:
        """Write a secret unless it exists. It is linked into place, as a rename would replace that of a faster play."""
        protected = self._protected(path, content)
        with self._changing(path, protected):
            draft = files.stage(f"{path}.{secrets.token_hex(8)}", protected, 0o600)
            try:
                with contextlib.suppress(FileExistsError):  # the file of the faster play counts
                    os.link(draft, path)
            finally:
                os.unlink(draft)
            files.sync_folders([os.path.dirname(path)])

    def rename(self, source: str, path: str) -> None:
        """Replace a file with another one of its folder."""
        with self._changing(path, VAULT_HEADER if _is_encrypted(source) else b""):
            files.place([(source, path)])

    def remove(self, path: str) -> None:
        """Remove a file."""
        with self._changing(path):
            os.unlink(path)

    def takes_note(self, path: str) -> bool:
        """Return whether to write ``RANGES`` or a ``LOCAL`` file. An encrypted one is in git, and stays as it is."""
        read_only = bool(self.in_awx or self.given) if self.read_only is None else self.read_only
        return is_writable(path) and not read_only and not _is_encrypted(path)
