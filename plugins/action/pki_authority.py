# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The action of ``flotilla.cluster.pki_authority``; its options are documented there."""

from __future__ import annotations

import contextlib
import datetime
import os
import time
import typing as t

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ..module_utils import _lock
from ..module_utils._host.credentials import parse_keys_by_host
from ..module_utils._pki import certificates as _pki
from ..module_utils._pki import host as _pki_host
from ..plugin_utils._arguments import read_arguments, read_options
from ..plugin_utils._plan import host_keys
from ..plugin_utils._plan.pki import OF_CLUSTER, is_ending
from ..plugin_utils._store import Store
from ..plugin_utils._vault import list_passwords

try:
    from cryptography import x509
    from cryptography.hazmat.primitives import serialization
    from cryptography.hazmat.primitives.asymmetric import ec
    from cryptography.x509.oid import NameOID

    PEM = serialization.Encoding.PEM
except ImportError:  # ansible-core needs it, too, so that no play comes here without
    pass

LOCK_TIMEOUT = 60


class Authorities:
    """The folder of authorities, and what is done with them."""

    def __init__(self, params: t.Mapping[str, t.Any], store: Store) -> None:
        self._params = params
        self._store = store
        self._passphrase = params["passphrase"].encode() or None
        self._cluster = params["cluster"]
        #: Names of the authorities that are new, as opposed to renewed.
        self.created: list[str] = []

    def _path(self, name: str, suffix: str) -> str:
        return os.path.join(self._params["directory"], f"{name}.{suffix}")

    def _key(self, name: str) -> t.Any:
        """The key of an authority. Raises PkiError when the passphrase does not fit."""
        path = self._path(name, "key")
        pem = self._store.read(path)
        try:
            return serialization.load_pem_private_key(pem, self._passphrase)
        except (ValueError, TypeError) as exc:
            raise _pki.PkiError(f"{path} cannot be read with this passphrase: {exc}") from exc

    def _blocks(self, path: str) -> list[bytes]:
        """The certificates in a file, each as text. Raises PkiError when there is none."""
        blocks = _pki.blocks(self._store.read(path))
        if not blocks:
            raise _pki.PkiError(f"{path} holds no certificate: restore it from a backup")
        return blocks

    def missing(self) -> list[str]:
        """Return the names of authorities without a certificate, or with one that is to be renewed."""
        return [name for name in self._params["authorities"] if self._is_missing(name)]

    def _is_missing(self, name: str) -> bool:
        path = self._path(name, "crt")
        if not self._store.exists(path):
            return True
        # Without its key it cannot be renewed, only replaced.
        ending = self._store.exists(self._path(name, "key")) and is_ending(self._store.read(path).decode(), time.time())
        return ending and not self._store.refusal(path)

    def make(self, name: str, common_name: str = "") -> None:
        """Make an authority, or renew it; a key that is there already is kept.

        With the same key and name, who trusts the old certificate or the new one trusts all that either has signed, so
        that it does not matter when a host or a service reads the new one.
        """
        subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name or f"{self._cluster} {name}")])
        others: list[bytes] = []
        if self._store.exists(self._path(name, "crt")):
            authority, key = self._signer(name)
            subject, others = authority.subject, self._blocks(self._path(name, "crt"))[1:]
        else:
            key = self._kept_key(name)
            self.created.append(name.removesuffix(".next"))
        # one authority below it is what members of etcd renew certificates with
        kind = [(x509.BasicConstraints(ca=True, path_length=1), True), (_pki.signing_usage(), True)]
        valid = _in_days(0), _in_days(self._params["authority_days"])
        signed = _pki.issue((None, key), subject, key.public_key(), kind, valid)
        self._store.write(self._path(name, "crt"), b"".join([signed, *others]))

    def _kept_key(self, name: str) -> t.Any:
        """The key of an authority, made when there is none."""
        path = self._path(name, "key")
        if not self._store.exists(path):
            made = ec.generate_private_key(ec.SECP256R1())
            # the store encrypts it
            pem = made.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
            self._store.write(path, pem)
        return self._key(name)

    def _signer(self, name: str) -> tuple[x509.Certificate, t.Any]:
        """The certificate that signs for an authority, and its key. Raises PkiError when they do not fit."""
        authority = _pki.load_bundle(self._blocks(self._path(name, "crt"))[0], name)[0]
        key = self._key(name)
        if _pki.public_bytes(key) != _pki.public_bytes(authority):
            raise _pki.PkiError(f"the key of {name} does not belong to its certificate: restore both from a backup")
        return authority, key

    def rotate(self, name: str, step: str, dry: bool) -> bool:
        """Take an authority one step further in its rotation, if it is not there yet; return whether it was not.

        Which step is next is read from the files, so that a run that was killed is finished by the next one: with
        ``<name>.next.crt`` the new one is trusted and does not sign yet, with two certificates in ``<name>.crt`` the
        old one is still trusted.
        """
        paths = {suffix: self._path(name, suffix) for suffix in ("key", "crt", "next.key", "next.crt")}
        present = self._blocks(paths["crt"])
        coming = self._blocks(paths["next.crt"])[:1] if self._store.exists(paths["next.crt"]) else []
        done, after = rotated(present, coming, step, _pki.parse_time(self._params["reissue_before"]))
        # Without a key, as after a recovery, even a CA that is new or half replaced has to get a successor.
        done = done and not (step == "trust" and not coming and not self._store.exists(paths["key"]))
        if done or dry:
            return not done
        if step == "trust" and not coming:
            stamp = f"{datetime.datetime.now(datetime.UTC):%Y%m%dT%H%M%SZ}"
            self.make(f"{name}.next", f"{self._cluster} {name}"[:47] + f" {stamp}")
            after = present + self._blocks(paths["next.crt"])[:1]
        self._store.write(paths["crt"], b"".join(after))
        if step == "switch":
            if self._store.exists(paths["next.key"]):
                self._store.rename(paths["next.key"], paths["key"])
            self._store.remove(paths["next.crt"])
        return True

    def sign(self, wanted: _pki.Wanted, csr: str) -> str:
        """Sign one request with the authority of the certificate and return that in PEM form."""
        name = wanted.authority
        authority, key = self._signer(name)
        request = x509.load_pem_x509_csr(csr.encode())
        if not request.is_signature_valid:
            raise _pki.PkiError(f"a request for {name} was not signed with the key that it names")
        end = last = _pki.valid_until(authority)
        if not (wanted.signs or wanted.lasting):
            end = min(_in_days(self._params["days"] - 1), last)
        extensions = [(extension.value, extension.critical) for extension in request.extensions]
        return _pki.issue(
            (authority, key), request.subject, request.public_key(), extensions, (_in_days(0), end)
        ).decode()

    def note(self, signed: t.Mapping[str, t.Mapping[str, str]]) -> None:
        """Note whose key is whose, where that is possible, for members of etcd that are not in this play."""
        path = host_keys.note_path(self._params["directory"])
        if not signed or not self._store.takes_note(path):
            return
        known = parse_keys_by_host(self._store.read(path).decode()) if self._store.exists(path) else {}
        if known is None:
            raise _pki.PkiError(f"{path} is not a complete JSON object: run recover_secrets.yml")
        after = host_keys.joined(known, {asker: host_keys.fingerprints(own.values()) for asker, own in signed.items()})
        if after != known:
            self._store.write(path, host_keys.as_text(after).encode())

    def announcement(self) -> str:
        """Return what tells the user that there are new authorities, where they are, and what to do with them."""
        folder, plain = self._params["directory"], not all(self._store.secret_files().values())
        advice = (
            "Its secrets are not encrypted, so git ignores them: back it up, or run encrypt_secrets.yml and commit it."
            if plain
            else "Its secrets are encrypted: commit it, or back it up."
        )
        names = ", ".join(self.created)
        return f"Created new certificate authorities ({names}) in {folder}. Later runs need this folder. {advice}"


def _in_days(days: int) -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=days)


def rotated(
    present: list[bytes], coming: list[bytes], step: str, reissue_before: datetime.datetime | None
) -> tuple[bool, list[bytes]]:
    """Decide what one step of a rotation comes to.

    :param present: certificates of the authority's file, the one that signs first
    :param coming: the new certificate that does not sign yet, if there is one
    :returns: whether nothing is to be done, and the certificates afterwards
    :raises PkiError: for a step that is not the next one
    """
    if step == "trust":
        first = _pki.load_bundle(present[0], "the authority")[0]
        new = reissue_before is not None and _pki.issued(first) >= reissue_before
        if not coming and (len(present) > 1 or new):
            return True, present
        return bool(coming) and coming[0] in present, present + [block for block in coming if block not in present]
    if step == "switch":
        return not coming, coming + [block for block in present if block not in coming]
    if coming:
        raise _pki.PkiError(
            "the new authority does not sign yet, so the old one cannot be dropped: run rotate_certs.yml from its start"
        )
    return len(present) == 1, present[:1]


def granted(asker: str, request: t.Mapping[str, t.Any]) -> _pki.Wanted:
    """What a host may have of what it asks for. Raises PkiError when it asks for anything else.

    Whoever is root on one host writes its requests, and would be root on all others with another's name.
    """
    wanted = _pki.wanted_from(_pki_host.checked({"certificates": [request["certificate"]]})["certificates"][0])
    if not _pki.asks_for(str(request["csr"]), wanted):
        raise _pki.PkiError(
            f"the request of {asker} for {wanted.name} asks for a name or usage that the certificate must not have, so"
            f" nothing was signed: find out who changed the collection's module on {asker}, or the request"
        )
    return wanted


def registered(variable: str, task_vars: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
    """The requests that hosts have registered. With ``serial`` those before this batch have what they asked for."""
    results = {name: task_vars["hostvars"][name].get(variable) for name in task_vars["ansible_play_batch"]}
    return {name: result["requests"] for name, result in results.items() if result and "requests" in result}


@contextlib.contextmanager
def alone(directory: str) -> t.Iterator[None]:
    """Keep other plays of this controller away from the authorities: two would make two of each."""
    os.makedirs(directory, mode=0o700, exist_ok=True)
    held = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        if not _lock.take(held, LOCK_TIMEOUT):
            raise _pki.PkiError(
                f"another play has been working with them for more than {LOCK_TIMEOUT} s; wait until it ends, or find"
                f" it with 'fuser {directory}'"
            )
        yield
    finally:
        os.close(held)


class ActionModule(ActionBase):
    """Runs on the controller only, so no connection is needed."""

    _requires_connection = False
    _supports_check_mode = True

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        result = super().run(tmp, task_vars)
        options = read_options(self)
        options["passphrase"]["no_log"] = options["secrets"]["no_log"] = True
        params = read_arguments(self, options)
        if params["requests_in"]:
            params["requests"] = {**params["requests"], **registered(params["requests_in"], task_vars or {})}
        store = Store(
            params["directory"],
            passphrase=params["passphrase"],
            given=params["secrets"],
            read_only=params["read_only"],
            in_awx=Store.is_awx(task_vars or {}),
            vault_passwords=list_passwords,
        )
        try:
            with contextlib.ExitStack() as held:
                # A play that may write nothing has nothing to lock, and perhaps no folder.
                if not self._task.check_mode and not store.refusal(store.path("any.crt")):
                    held.enter_context(alone(params["directory"]))
                authorities = Authorities(params, store)
                result.update(self._work(authorities, params))
                if authorities.created:
                    result["warnings"] = [authorities.announcement()]
        except (OSError, ValueError, _pki.PkiError) as exc:
            raise AnsibleActionFail(f"cannot work with the authorities in {params['directory']}: {exc}") from exc
        return result

    def _work(self, authorities: Authorities, params: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
        made = authorities.missing()
        wanted = any(params["requests"].values())
        if params["rotation"]:
            dry = bool(self._task.check_mode)
            moved = [name for name in params["authorities"] if authorities.rotate(name, params["rotation"], dry)]
            return {"changed": bool(moved), "made": [], "signed": {}, "rotated": moved}
        if self._task.check_mode:
            return {"changed": bool(made or wanted), "made": made, "signed": {}}
        wishes = {
            asker: [(granted(asker, request), str(request["csr"])) for request in requests]
            for asker, requests in params["requests"].items()
            if requests
        }
        for name in made:
            authorities.make(name)
        signed = {
            asker: {wanted.name: authorities.sign(wanted, csr) for wanted, csr in asked}
            for asker, asked in wishes.items()
        }
        # members of etcd sign nothing for authorities beside the cluster's, and need not hear of their keys
        if any(name in OF_CLUSTER for name in params["authorities"] or OF_CLUSTER):
            authorities.note(signed)
        return {"changed": bool(made or signed), "made": made, "signed": signed}
