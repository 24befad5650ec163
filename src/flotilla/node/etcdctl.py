# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``etcdctl`` as units of CoreOS's days call it: the commands of the v2 API, on an etcd that has v3 alone.

A key ``/services/web`` is ``/_coreos.com/keys/services/web`` of v3, so no command reaches fleet's own keys. Folders are
what keys have in common; an empty one that ``mkdir`` made is a key that ends with a slash. Everybody but units of fleet
gets the real etcdctl, and so does who sets ``ETCDCTL_API=3`` or names a command that v2 does not have.

Standard library only, as a unit may call it every few seconds.
"""

from __future__ import annotations

import base64
import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from http.client import HTTPException, HTTPResponse
from typing import Any, NamedTuple

from ..client.api import Endpoint
from ..client.connection import Connection, read_body, read_lines
from ..common.layout import UNIT_FILES
from ..messages.errors import CtlError, UsageError

PREFIX = "/_coreos.com/keys"
SETTINGS = "/etc/fleet/fleet.conf"
REAL = ("/usr/local/bin/etcdctl", "/usr/bin/etcdctl.distrib")
TIMEOUT = 5.0

Json = dict[str, Any]

_TAKE_VALUE = {
    *("-C", "--peers", "--endpoint", "--endpoints", "-o", "--output", "--cert-file", "--key-file", "--ca-file"),
    *("-u", "--username", "--timeout", "--total-timeout", "-D", "--discovery-srv", "--ttl"),
}
# What of these has no meaning here: the cluster and the certificates are known, and every read is consistent.
_SWITCHES = {
    "-r": "recursive",
    "--recursive": "recursive",
    "--dir": "dir",
    "-p": "slash",
    "-f": "forever",
    "--forever": "forever",
    "--sort": "",
    "--quorum": "",
    "-q": "",
    "--no-sync": "",
    "--debug": "",
}


class Refused(Exception):
    """What etcd v2 answers with an error; ``code`` is v2's."""

    def __init__(self, code: int, text: str, key: str) -> None:
        super().__init__(f"{code}: {text} ({key})")


class Call(NamedTuple):
    """A command line, taken apart."""

    command: str
    arguments: list[str]
    switches: set[str]
    ttl: int


def _flag(word: str) -> tuple[str, str, str]:
    """Name, "=" and value of a flag, which may have one dash where it ought to have two."""
    name, equals, value = word.partition("=")
    return f"-{name}" if len(name) > 2 and name[1] != "-" else name, equals, value


def read_call(argv: Sequence[str]) -> Call:
    """Flags may stand anywhere; what follows ``--`` is an argument."""
    words, given, switches, ttl = list(argv), [], set(), "0"
    while words:
        word = words.pop(0)
        if word == "--":
            given += words
            break
        if not word.startswith("-") or word == "-":
            given.append(word)
            continue
        name, equals, value = _flag(word)
        if name in _TAKE_VALUE:
            value = value if equals else words.pop(0) if words else ""
            ttl = value if name == "--ttl" else ttl
        elif name in _SWITCHES:
            switches.add(_SWITCHES[name])
        else:
            raise UsageError(f"flag {name} is not supported; use --ttl, --recursive, --dir, --forever")
    if not (ttl.isascii() and ttl.isdigit() and len(ttl) < 10):
        raise UsageError(f"--ttl is {ttl!r}, not a number of seconds")
    return Call(given[0] if given else "", given[1:], switches, int(ttl))


# -- etcd ------------------------------------------------------------------------


def settings_of(text: str) -> dict[str, str]:
    """The settings in fleet.conf, as the role writes it."""
    lines = (line.partition("=") for line in text.splitlines() if line[:1] not in ("#", ";", ""))
    return {name.strip(): value.strip() for name, _equals, value in lines}


def _b64(text: str) -> str:
    return base64.b64encode(text.encode("utf-8", "surrogateescape")).decode()


def _text(raw: Json, field: str) -> str:
    return base64.b64decode(raw.get(field, "")).decode("utf-8", "surrogateescape")


class Keys:
    """Units' keys in etcd, through its JSON gateway, as the user that fleetd's machine is."""

    def __init__(self, settings: Mapping[str, str], login: tuple[str, str] = ("", "")) -> None:
        files = [settings.get(f"etcd_{name}", "") for name in ("cafile", "certfile", "keyfile")]
        own = settings.get("public_ip", "")
        servers = sorted(json.loads(settings["etcd_servers"]), key=lambda url: not own or own not in url)
        self._endpoints = [Endpoint(url, *files) for url in servers]
        self._login = login
        self._connection: Connection | None = None
        self._headers: dict[str, str] = {}

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()

    def _connect(self) -> Connection:
        """To the first member that answers and lets this machine in."""
        last: Exception = CtlError("etcd_servers is empty")
        for endpoint in self._endpoints:
            connection = endpoint.connection(TIMEOUT)
            try:
                self._headers = self._authorized(connection)
                return connection
            except (OSError, HTTPException, CtlError, ValueError) as exc:
                last = endpoint.explain(exc, TIMEOUT) if isinstance(exc, OSError) else exc
                connection.close()
        raise CtlError(f"no member of etcd answers: {last}")

    def _authorized(self, connection: Connection) -> dict[str, str]:
        name, password = self._login
        response = connection.ask(
            "POST", "/v3/auth/authenticate", json.dumps({"name": name, "password": password}).encode()
        )
        answer = json.loads(read_body(response))
        if "token" in answer:
            return {"Authorization": answer["token"]}
        if "not enabled" in str(answer) or not name:
            return {}
        raise CtlError(f"etcd refuses user {name}: {answer.get('message') or answer.get('error')}")

    def _post(self, path: str, body: Json) -> HTTPResponse:
        if self._connection is None:
            self._connection = self._connect()
        return self._connection.ask("POST", f"/v3/{path}", json.dumps(body).encode(), self._headers)

    def call(self, path: str, body: Json) -> Json:
        try:
            response = self._post(path, body)
            answer: Json = json.loads(read_body(response))
        except (OSError, HTTPException, ValueError) as exc:
            raise CtlError(f"etcd did not answer: {exc}") from None
        if response.status != 200:
            raise CtlError(f"etcd refuses: {answer.get('message') or answer.get('error') or response.status}")
        return answer

    def read(self, key: str, below: bool = False) -> tuple[dict[str, str], int]:
        """Values by key, of one or of all below a folder, and the revision."""
        end = {"range_end": _b64(f"{PREFIX}{key}"[:-1] + "0")} if below else {}  # 0 comes after the slash
        answer = self.call("kv/range", {"key": _b64(PREFIX + key), **end})
        values = {_text(kv, "key").removeprefix(PREFIX): _text(kv, "value") for kv in answer.get("kvs", ())}
        return values, int(answer["header"]["revision"])

    def write(self, key: str, value: str, ttl: int = 0, there: bool | None = None) -> bool:
        """Whether it was written: ``there`` says that the key has to be there before, or must not be."""
        put: Json = {"key": _b64(PREFIX + key), "value": _b64(value)}
        if ttl:
            put["lease"] = self.call("lease/grant", {"TTL": str(ttl)})["ID"]
        compare = {"key": put["key"], "target": "CREATE", "createRevision": "0"}
        compares = [] if there is None else [{**compare, "result": "GREATER" if there else "EQUAL"}]
        answer = self.call("kv/txn", {"compare": compares, "success": [{"request_put": put}]})
        return bool(answer.get("succeeded"))

    def remove(self, keys: Iterable[str]) -> None:
        for key in keys:
            self.call("kv/deleterange", {"key": _b64(PREFIX + key)})

    def changes(self, key: str, below: bool, revision: int) -> Iterator[tuple[str, str, str, int]]:
        """Action, key, value and revision of each change from this revision on, for ever."""
        name = PREFIX + key
        end = {"range_end": _b64(name + "0")} if below else {}
        request = {"key": _b64(name), **end, "start_revision": str(revision)}
        response = self._post("watch", {"create_request": request})
        assert self._connection is not None
        self._connection.set_timeout(None)
        for line in read_lines(response):
            for event in json.loads(line).get("result", {}).get("events", ()):
                kv = event["kv"]
                changed = _text(kv, "key").removeprefix(PREFIX)
                if changed == key or changed.startswith(f"{key}/"):
                    action = "delete" if event.get("type") == "DELETE" else "set"
                    yield action, changed, _text(kv, "value"), int(kv["mod_revision"])
        raise CtlError("etcd ended the watch")


# -- the commands ------------------------------------------------------------------


def _key(call: Call) -> str:
    """The key that a command names, with a slash before it and none after it; "" is the root."""
    inner = "/".join(part for part in (call.arguments or [""])[0].split("/") if part)
    if not inner and call.command != "ls":
        raise UsageError(f"{call.command} needs a key")
    return f"/{inner}" if inner else ""


def _write(keys: Keys, call: Call) -> None:
    """set, mk and update."""
    key = _key(call)
    value = call.arguments[1] if len(call.arguments) > 1 else sys.stdin.read()
    if not keys.write(key, value, call.ttl, {"mk": False, "update": True}.get(call.command)):
        raise Refused(105, "Key already exists", key) if call.command == "mk" else Refused(100, "Key not found", key)
    print(value)


def _mkdir(keys: Keys, call: Call) -> None:
    key = _key(call)
    if call.ttl:
        raise UsageError("a folder cannot have a --ttl here: give one to each key in it")
    if call.command == "mkdir" and (keys.read(key)[0] or keys.read(f"{key}/", below=True)[0]):
        raise Refused(105, "Key already exists", key)
    keys.write(f"{key}/", "")


def _get(keys: Keys, call: Call) -> None:
    key = _key(call)
    values, _revision = keys.read(key)
    if key not in values:
        raise Refused(100, "Key not found", key)
    print(values[key])


def _rm(keys: Keys, call: Call) -> None:
    """rm and rmdir."""
    key = _key(call)
    own, below = keys.read(key)[0], keys.read(f"{key}/", below=True)[0]
    if not own and not below:
        raise Refused(100, "Key not found", key)
    if "recursive" in call.switches:
        keys.remove([*own, *below])
    elif own:
        keys.remove(own)
    elif call.command == "rm" and "dir" not in call.switches:
        raise Refused(102, "Not a file", key)
    elif set(below) != {f"{key}/"}:
        raise Refused(108, "Directory not empty", key)
    else:
        keys.remove(below)


def listed(keys: Iterable[str], folder: str, recursive: bool) -> dict[str, bool]:
    """What is in a folder, by path, and whether it is a folder itself."""
    nodes: dict[str, bool] = {}
    for key in keys:
        parts = key[len(folder) + 1 :].split("/")
        for depth in range(1, len(parts) + 1 if recursive else 2):
            path = "/".join([folder, *parts[:depth]])
            if parts[depth - 1]:
                nodes[path] = nodes.get(path, False) or depth < len(parts)
    return dict(sorted(nodes.items()))


def _ls(keys: Keys, call: Call) -> None:
    key = _key(call)
    values, _revision = keys.read(f"{key}/", below=True)
    if not values and key:
        if not keys.read(key)[0]:
            raise Refused(100, "Key not found", key)
        print(key)
    for path, is_folder in listed(values, key, "recursive" in call.switches).items():
        print(f"{path}/" if is_folder and "slash" in call.switches else path)


def _watch(keys: Keys, call: Call) -> None:
    """watch and exec-watch."""
    key = _key(call)
    if call.command == "exec-watch" and len(call.arguments) < 2:
        raise UsageError("exec-watch needs a command after the key and --")
    _found, revision = keys.read(key)
    for action, changed, value, at in keys.changes(key, "recursive" in call.switches, revision + 1):
        if call.command == "watch":
            print(value, flush=True)
            if "forever" not in call.switches:
                return
            continue
        event = {"ACTION": action, "KEY": changed, "VALUE": value, "MODIFIED_INDEX": str(at)}
        variables = {f"ETCD_WATCH_{name}": text for name, text in event.items()}
        subprocess.run(call.arguments[1:], env={**os.environ, **variables}, check=False)


COMMANDS: dict[str, Callable[[Keys, Call], None]] = {
    **dict.fromkeys(("set", "mk", "update"), _write),
    **dict.fromkeys(("mkdir", "setdir"), _mkdir),
    **dict.fromkeys(("rm", "rmdir"), _rm),
    "get": _get,
    "ls": _ls,
    "watch": _watch,
    "exec-watch": _watch,
}


# -- which etcdctl is meant ----------------------------------------------------------


def in_unit(cgroups: str, units: str = UNIT_FILES) -> bool:
    """Whether a process with this /proc/self/cgroup belongs to a unit that fleet runs."""
    names = {part for line in cgroups.splitlines() for part in line.split("/")[1:]}
    return any(os.path.lexists(os.path.join(units, name)) for name in names if name.endswith(".service"))


def command_of(argv: Sequence[str]) -> str:
    """The first word that is no flag and no value of one."""
    takes_value = False
    for word in argv:
        if not word.startswith("-") and not takes_value:
            return word
        name, equals, _value = _flag(word)
        takes_value = name in _TAKE_VALUE and not equals
    return ""


def is_v2(argv: Sequence[str], api: str) -> bool:
    """Whether a command line is for this file; ``api`` is ETCDCTL_API."""
    if command_of(argv) not in COMMANDS or api not in ("", "2"):
        return False
    if api == "2":
        return True
    with open("/proc/self/cgroup", encoding="utf-8") as file:
        return in_unit(file.read())


def _real(argv: Sequence[str]) -> int:
    for path in REAL:
        with contextlib.suppress(FileNotFoundError):
            os.execv(path, [path, *argv])
    sys.stderr.write(
        f"etcdctl: no program of etcd is on this machine, as it is not a member; units of fleet, and ETCDCTL_API=2,"
        f" have {', '.join(sorted(COMMANDS))}\n"
    )
    return 1


def _open() -> Keys:
    try:
        with open(SETTINGS, encoding="utf-8") as file:
            settings = settings_of(file.read())
        login = ("", "")
        if settings.get("etcd_credentials"):
            with open(settings["etcd_credentials"], encoding="utf-8") as file:
                name, _colon, password = settings_of(file.read())["machine"].partition(":")
                login = (name, password)
        return Keys(settings, login)
    except PermissionError as exc:
        raise CtlError(f"{exc.filename} is for root: leave out User= in the unit that calls etcdctl") from None
    except (OSError, ValueError, KeyError) as exc:
        raise CtlError(f"cannot use {SETTINGS}: {exc!r}") from None


def main() -> int:
    """Exit status as v2's: 1 for a command line that makes no sense, 2 without etcd, 4 for what etcd refuses."""
    argv = sys.argv[1:]
    if not is_v2(argv, os.environ.get("ETCDCTL_API", "")):
        return _real(argv)
    try:
        call = read_call(argv)
        with contextlib.closing(_open()) as keys:
            COMMANDS[call.command](keys, call)
    except (UsageError, CtlError, Refused, HTTPException, OSError) as exc:
        sys.stderr.write(f"Error:  {exc}\n")
        return 1 if isinstance(exc, UsageError) else 4 if isinstance(exc, Refused) else 2
    except KeyboardInterrupt:
        return 130
    return 0
