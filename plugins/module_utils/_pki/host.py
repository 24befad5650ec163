# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Keys and certificates of a host: what ``pki_request`` does, and ``host_service`` on its way to the services.

All of it is decided before anything is written.
"""

from __future__ import annotations

import contextlib
import datetime
import os
import re
import typing as t

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator

from .._host import files, system
from .._host import seal as _seal
from .._host.diff import difference, of_access
from .._host.model import Desired, DirectorySpec, FileSpec, Observed, PathState, UserSpec
from .._host.plan import plan_host, unknown_owners
from . import certificates as _pki
from .certificates import PkiError
from .directory import PKI_DIRECTORY

ARGUMENTS: dict[str, t.Any] = {
    "directory": {"type": "path", "default": PKI_DIRECTORY},
    "authorities": {"type": "dict", "default": {}},
    "certificates": {
        "type": "list",
        "elements": "dict",
        "default": [],
        "options": {
            "name": {"type": "str", "required": True},
            "authority": {"type": "str", "required": True},
            "common_name": {"type": "str", "required": True},
            "organizations": {"type": "list", "elements": "str", "default": []},
            "sans": {"type": "list", "elements": "str", "default": []},
            "usages": {
                "type": "list",
                "elements": "str",
                "choices": ["clientAuth", "serverAuth"],
                "default": ["clientAuth"],
            },
            "owner": {"type": "str"},
            "group": {"type": "str"},
            "mode": {"type": "str", "default": "0400"},
            "signs": {"type": "bool", "default": False},
            "lasting": {"type": "bool", "default": False},
        },
    },
    "signed": {"type": "dict", "default": {}},
    "users": {
        "type": "list",
        "elements": "dict",
        "default": [],
        "options": {
            "name": {"type": "str", "required": True},
            "group": {"type": "str"},
            "home": {"type": "path", "default": "/nonexistent"},
            "shell": {"type": "path", "default": "/usr/sbin/nologin"},
        },
    },
    "renew_days": {"type": "int", "default": 30},
    "reissue_before": {"type": "str", "default": ""},
    "replace_authorities": {"type": "bool", "default": False},
    "seal": {"type": "str", "default": ""},
}


class Store:
    """The directory on the host: what is there, what shall be, and what Ansible shows of the difference."""

    def __init__(self, directory: str, check_mode: bool) -> None:
        self.directory, self.dry = directory, check_mode
        # Files belong to who runs this: root on a host, or a person at their own computer.
        self.owner, self.group = (str(os.geteuid()), str(os.getegid())) if os.geteuid() else ("root", "root")
        self.paths: dict[str, PathState] = {}
        self.files: list[FileSpec] = []
        self.absent: list[str] = []
        self.diff: list[dict[str, str]] = []

    def path(self, name: str) -> str:
        return os.path.join(self.directory, name)

    def note(self, path: str, before: str, after: str) -> None:
        self.diff.append(difference(path, before and f"{before}\n", after and f"{after}\n"))

    def read(self, path: str) -> bytes | None:
        # one that an administrator has linked to another place is there all the same
        self.paths[path] = files.look(os.path.realpath(path), True)
        return self.paths[path].content

    def want_certificate(self, path: str, content: bytes) -> None:
        """Have a file that everybody may read, whatever it was."""
        present = self.read(path)
        if present != content:
            self.note(path, _describe(present), _describe(content))
        self.files.append(FileSpec(path, content, self.owner, self.group))


def _describe(pem: bytes | None) -> str:
    """One line about the first certificate of a file, for the diff."""
    if not pem:
        return ""
    try:
        bundle = _pki.load_bundle(pem, "it")
    except PkiError as exc:
        return str(exc)
    return "\n".join(
        f"{item.subject.rfc4514_string()}, issued by {item.issuer.rfc4514_string()}, "
        f"until {_pki.valid_until(item):%Y-%m-%dT%H:%M:%SZ}, SHA-256 {_pki.fingerprint(item)}"
        for item in bundle
    )


class Pair:
    """A key and its certificate on the host."""

    def __init__(self, store: Store, options: dict[str, t.Any], signed: str | None, new_key: bool) -> None:
        self.store = store
        self.new_key = new_key
        self.wanted = _pki.wanted_from(options)
        self.signed = (signed or "").encode()
        self.key_path = store.path(f"{self.wanted.name}.key")
        owner, group = options["owner"] or store.owner, options["group"] or store.group
        self.key_file = FileSpec(self.key_path, b"", owner, group, _mode(options), sensitive=True)
        self.pending_path = store.path(f".{self.wanted.name}.key.pending")
        self.certificate_path = store.path(f"{self.wanted.name}.crt")

    def _key(self, path: str) -> t.Any | None:
        content = self.store.read(path)
        return None if content is None else _pki.load_key(content)

    def _want_key(self, path: str) -> None:
        """Have the key that is in a file now."""
        self.store.files.append(self.key_file._replace(content=self.store.paths[path].content or b""))

    def ensure(
        self,
        authority: t.Any | None,
        now: datetime.datetime,
        renew_days: int,
        reissue_before: datetime.datetime | None,
    ) -> tuple[dict[str, t.Any] | None, dict[str, str] | None]:
        """Bring the pair as far as it goes and return (request, installed), one of them None."""
        if self.signed:
            path, installed = self._fitting(authority, now)
        else:
            path = self.key_path
            reasons, installed = self._inspect(authority, now, renew_days)
            if reissue_before and not reasons and _pki.issued(installed) < reissue_before:
                reasons = [f"it was issued before {reissue_before:%Y-%m-%d %H:%M:%S} UTC"]
            if reasons:
                return self._request(reasons), None
        self._want_key(path)
        self.store.want_certificate(
            self.certificate_path, self.signed or self.store.paths[self.certificate_path].content or b""
        )
        if self.store.read(self.pending_path) is not None:
            self.store.note(self.pending_path, "present", "")
            self.store.absent.append(self.pending_path)
        return None, self._report(installed)

    def _inspect(self, authority: t.Any | None, now: datetime.datetime, renew_days: int) -> tuple[list[str], t.Any]:
        key = self._key(self.key_path)
        if key is None:
            exists = self.store.paths[self.key_path].kind != "absent"
            return [
                "its private key cannot be used (unreadable, encrypted or too short)"
                if exists
                else "there is no private key"
            ], None
        content = self.store.read(self.certificate_path)
        if content is None:
            return ["there is no certificate"], None
        try:
            certificates = _pki.load_bundle(content, self.certificate_path)
        except PkiError as exc:
            return [str(exc)], None
        return _pki.faults(certificates, self.wanted, key, authority, now, renew_days), certificates[0]

    def _request(self, reasons: list[str]) -> dict[str, t.Any]:
        self.store.note(self.certificate_path, "; ".join(reasons), "a new certificate")
        key = None if self.new_key else self._key(self.key_path)
        if key is None:
            key = self._pending_key()
        else:
            self._want_key(self.key_path)
        return {
            "name": self.wanted.name,
            "authority": self.wanted.authority,
            "csr": "" if key is None else _pki.request(self.wanted, key),
            "reasons": reasons,
        }

    def _pending_key(self) -> t.Any | None:
        """Return the key that waits for its certificate, making it when there is none.

        An unusable key stays where it is until the new pair can replace it as a whole.
        """
        key = self._key(self.pending_path)
        if key is not None:
            return key
        self.store.note(self.key_path, "", "a new EC P-256 key")
        if self.store.dry:
            return None
        key, pem = _pki.new_key()
        pending = FileSpec(self.pending_path, pem, self.store.owner, self.store.group, 0o400, sensitive=True)
        self.store.files.append(pending)
        return key

    def _fitting(self, authority: t.Any | None, now: datetime.datetime) -> tuple[str, t.Any]:
        """Where the key is that the signed certificate is for, and the certificate."""
        what = f"the certificate given for {self.wanted.name}"
        certificate = _pki.load_bundle(self.signed, what)[0]
        path = self.key_path
        key = self._key(path)
        if key is None or _pki.public_bytes(key) != _pki.public_bytes(certificate):
            path = self.pending_path
            key = self._key(path)
        if key is None:
            raise PkiError(f"{what} belongs to no private key on this host: create a signing request first")
        reasons = _pki.faults([certificate], self.wanted, key, authority, now, 0)
        if reasons:
            raise PkiError(f"{what} cannot be installed: {'; '.join(reasons)}")
        return path, certificate

    def _report(self, certificate: t.Any) -> dict[str, str]:
        return {
            "path": self.certificate_path,
            "not_after": f"{_pki.valid_until(certificate):%Y-%m-%dT%H:%M:%SZ}",
            "fingerprint": _pki.fingerprint(certificate),
        }


def _mode(options: dict[str, t.Any]) -> int:
    if not re.fullmatch(r"0?[0-7]{3}", options["mode"]):
        raise PkiError(
            f"mode of certificate {options['name']} is {options['mode']!r}: give an octal number such as 0400"
        )
    mode = int(options["mode"], 8)
    if mode & 0o007:
        raise PkiError(
            f"mode of certificate {options['name']} is {options['mode']!r}:"
            " other users must have no access to a private key"
        )
    return mode


def _ensure_authorities(params: t.Mapping[str, t.Any], store: Store, now: datetime.datetime) -> dict[str, t.Any]:
    """Trust the authorities; return who signs for each (None: not made yet)."""
    signers: dict[str, t.Any] = {}
    for name, text in params["authorities"].items():
        path = store.path(f"{name}.crt")
        content = str(text).encode()
        present = store.read(path)
        if not content.strip():
            if params["signed"]:
                raise PkiError(f"authority {name} has no content: give its certificate in PEM form")
            if store.dry:
                store.note(path, _describe(present), "a new authority")
            signers[name] = None
            continue
        bundle = _pki.load_bundle(content, f"authority {name}")
        content = _pki.ordered(content)
        signers[name] = bundle[0]
        if _pki.valid_until(bundle[0]) < now:
            raise PkiError(
                f"authority {name} expired on {_pki.valid_until(bundle[0]):%Y-%m-%d}: move its"
                " certificate away on the controller, so that a new one is made, and allow the"
                " replacement (replace_authorities, in role pki pki_replace_authorities)"
            )
        if present != content:
            _refuse_stranger(params, name, path, present, bundle)
        store.want_certificate(path, content)
    return signers


def _refuse_stranger(
    params: t.Mapping[str, t.Any], name: str, path: str, present: bytes | None, bundle: list[t.Any]
) -> None:
    if present is None or params["replace_authorities"]:
        return
    try:
        trusted = {_pki.public_bytes(item) for item in _pki.load_bundle(present, path)}
    except PkiError:
        return  # what cannot be read protects nothing
    if not trusted & {_pki.public_bytes(item) for item in bundle}:
        raise PkiError(
            f"{path} on this host is another authority {name} than the controller's. Point pki_directory at the CAs"
            " that this cluster was made with. If revoke.yml has shut the machine out, install it again."
            " Or allow the replacement"
            " (replace_authorities, in role pki pki_replace_authorities) and accept that members do"
            " not trust one another until all have it"
        )


def _set_seal(params: t.Mapping[str, t.Any], store: Store, authorities: t.Iterable[t.Any]) -> None:
    """Note that all is as described, until the first certificate is due."""
    margin = datetime.timedelta(days=params["renew_days"])
    ends = [_pki.valid_until(authority) for authority in authorities if authority is not None]
    names = [options["name"] for options in params["certificates"]]
    for name in names:
        path = store.path(f"{name}.crt")
        ends.append(_pki.valid_until(_pki.load_bundle(store.read(path) or b"", path)[0]) - margin)
    sealed = [store.path(f"{name}.crt") for name in [*params["authorities"], *names]]
    sealed += [store.directory, *(store.path(f"{name}.key") for name in names)]
    until = min((end.timestamp() for end in ends), default=0.0)
    text = _seal.text(params["seal"], until, sealed)
    files.write(store.path(".seal"), text.encode(), _seal.MODE)


def checked(described: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
    """Options of ``pki_request`` with their defaults. Raises PkiError with one sentence for the user."""
    result = ArgumentSpecValidator(ARGUMENTS).validate(dict(described))
    if result.error_messages:
        raise PkiError("; ".join(result.error_messages))
    params: dict[str, t.Any] = result.validated_parameters
    return params


def install(described: t.Mapping[str, t.Any]) -> tuple[list[str], list[dict[str, str]]]:
    """Install what was signed, and return the files that were changed with their diff.

    Raises PkiError with a sentence, also when something was not signed, HostError and OSError.
    """
    if not _pki.HAS_CRYPTOGRAPHY:
        raise PkiError("Python's cryptography is not installed on this host")
    result, diff = keep(checked(described), False)
    if result["requests"]:
        wishes = [f"{wish['name']} ({', '.join(wish['reasons'])})" for wish in result["requests"]]
        raise PkiError(f"these certificates must be signed first: {'; '.join(wishes)}")
    return result["files_changed"], diff


def _refuse_contradictions(params: t.Mapping[str, t.Any]) -> None:
    """Refuse bad input before anything is looked at."""
    known = set(params["authorities"])
    for options in params["certificates"]:
        _pki.check_file_name("authority", options["authority"])
        if options["authority"] not in known:
            raise PkiError(
                f"certificate {options['name']} names authority {options['authority']!r},"
                f" which is not one of 'authorities' ({', '.join(sorted(known)) or 'empty'})"
            )
    names = [*known, *(options["name"] for options in params["certificates"])]
    twice = sorted({name for name in names if names.count(name) > 1})
    if twice:
        raise PkiError(f"{', '.join(twice)} is described more than once, and has one file: rename all but one")
    strangers = set(params["signed"]) - set(names[len(known) :])
    if strangers:
        raise PkiError(f"'signed' holds {', '.join(sorted(strangers))}, which is not one of 'certificates'")


def _carry_out(
    params: t.Mapping[str, t.Any], store: Store, keys: t.Sequence[FileSpec]
) -> tuple[bool, list[dict[str, str]]]:
    """Write what the store is to have; whether that changes the host, and all differences."""
    users = tuple(UserSpec(u["name"], u["group"] or u["name"], u["home"], u["shell"]) for u in params["users"])
    # the directory itself may be elsewhere
    folder = DirectorySpec(os.path.realpath(store.directory), store.owner, store.group)
    is_new = all(state.kind == "absent" for state in store.paths.values())
    store.paths[folder.path] = files.look(folder.path, False)
    desired = Desired(
        "pki",
        groups=tuple(dict.fromkeys(user.group for user in users)),
        users=users,
        # No service has to read a person's folder, which stays as it is.
        directories=() if os.geteuid() and os.path.isdir(folder.path) else (folder,),
        files=tuple(store.files),
    )
    known, groups = system.look_at_accounts(keys, (user.name for user in users), desired.groups)
    made = {user.name for user in users}
    for path, kind, name in unknown_owners(keys, {*known, *made}, {*groups, *desired.groups}):
        raise PkiError(
            f"the key of certificate {os.path.basename(path)[:-4]} must belong to {kind} {name!r},"
            " which does not exist on this host: name it in 'users' or install the package that creates it"
        )
    plan = plan_host(desired, Observed(paths=store.paths, users=known, groups=groups))
    if plan.problems:
        raise PkiError(" ".join(plan.problems).rstrip("."))
    if is_new and plan.directories and os.path.isdir(folder.path) and files.inside(folder.path):
        raise PkiError(
            f"{folder.path} holds unrelated files, and would have to belong to root and be open to all (0755): give"
            " another directory (in role pki pki_host_directory)"
        )
    if not store.dry:
        system.clean_up([desired])
        system.write_plan(plan)
        for path in store.absent:  # until now the only place of a key
            files.remove(path)
    corrected = [of_access(spec, store.paths[spec.path]) for spec in plan.attributes]
    return plan.changed, [*(of_access(one, store.paths[one.path]) for one in plan.directories), *store.diff, *corrected]


def keep(params: t.Mapping[str, t.Any], check_mode: bool) -> tuple[dict[str, t.Any], list[dict[str, str]]]:
    """Make, check and install what checked parameters describe; return what ``pki_request`` returns, and its diff.

    Raises PkiError and HostError with a sentence, and OSError.
    """
    store = Store(params["directory"], check_mode)
    # A host that comes from other authorities may have been shut out, and its keys be in a thief's hands.
    new_keys = params["replace_authorities"]
    pairs = [
        Pair(store, options, params["signed"].get(options["name"]), new_keys) for options in params["certificates"]
    ]
    _refuse_contradictions(params)
    now = datetime.datetime.now(datetime.UTC)
    reissue_before = _pki.parse_time(params["reissue_before"])
    requests: list[dict[str, t.Any]] = []
    installed: dict[str, dict[str, str]] = {}
    locks = os.path.expanduser("~/.cache/flotilla") if os.geteuid() else ""
    with contextlib.nullcontext() if check_mode else system.locked("pki", locks):
        signers = _ensure_authorities(params, store, now)
        for pair in pairs:
            signer = signers[pair.wanted.authority]
            wish, report = pair.ensure(signer, now, params["renew_days"], reissue_before)
            if wish is not None:
                requests.append(wish)
            if report is not None:
                installed[pair.wanted.name] = report
        changed, diff = _carry_out(params, store, [pair.key_file for pair in pairs])
        if params["seal"] and not requests and not check_mode and None not in signers.values():
            _set_seal(params, store, signers.values())
    result: dict[str, t.Any] = {
        "changed": changed or bool(diff),
        "requests": requests,
        "certificates": installed,
        "files_changed": list(dict.fromkeys(one["after_header"] for one in diff)),
    }
    return result, diff
