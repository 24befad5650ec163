# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The parameters of ``host_service``: their specification, what they mean, and how they are shown."""

from __future__ import annotations

import base64
import binascii
import contextlib
import hashlib
import json
import os
import re
import typing as t
import zlib

from .model import HIDDEN, VERSION_NAME, Desired, DirectorySpec, FileSpec, LinkSpec, TreeSpec, UserSpec

AUTH_HIDDEN = "(not shown: it holds passwords)"
UNIT_NAME = re.compile(r"^[A-Za-z0-9:_.\\-]+(@[A-Za-z0-9:_.\\-]+)?\.(service|socket|timer|target|path|mount)$")
ACCOUNT_NAME = re.compile(r"^[a-z_][a-z0-9_-]{0,31}$")

_OWNER = {
    "owner": {"type": "str", "default": "root"},
    "group": {"type": "str", "default": "root"},
}


def _list_of(options: dict[str, t.Any], **rules: t.Any) -> dict[str, t.Any]:
    """An option that is a list of entries with these options, and what holds between them."""
    return {"type": "list", "elements": "dict", "default": [], "options": options, **rules}


SERVICE: dict[str, t.Any] = {
    "groups": _list_of({"name": {"type": "str", "required": True}}),
    "users": _list_of(
        {
            "name": {"type": "str", "required": True},
            "group": {"type": "str"},
            "home": {"type": "str", "default": "/nonexistent"},
            "shell": {"type": "str", "default": "/usr/sbin/nologin"},
            "groups": {"type": "list", "elements": "str", "default": []},
        },
    ),
    "directories": _list_of(
        {"path": {"type": "str", "required": True}, **_OWNER, "mode": {"type": "str", "default": "0755"}}
    ),
    "files": _list_of(
        {
            "path": {"type": "str", "required": True},
            "content": {"type": "str"},
            "content_b64": {"type": "str"},
            **_OWNER,
            "mode": {"type": "str", "default": "0644"},
            "validate": {"type": "str"},
            "sensitive": {"type": "bool", "default": False},
            "restart": {"type": "bool", "default": True},
            "merge": {"type": "bool", "default": False},
        },
        mutually_exclusive=[("content", "content_b64")],
        required_one_of=[("content", "content_b64")],
    ),
    "links": _list_of(
        {
            "path": {"type": "str", "required": True},
            "target": {"type": "str", "required": True},
            "restart": {"type": "bool", "default": True},
        },
    ),
    "trees": _list_of(
        {
            "root": {"type": "str", "required": True},
            "link": {"type": "str", "default": "current"},
            "files": {"type": "dict"},
            "packed": {"type": "str"},
            "compile": {"type": "bool", "default": True},
            "restart": {"type": "bool", "default": True},
        },
        mutually_exclusive=[("files", "packed")],
        required_one_of=[("files", "packed")],
    ),
    "absent": {"type": "list", "elements": "str", "default": []},
    "restore": {"type": "list", "elements": "str", "default": []},
    "reads": {"type": "list", "elements": "str", "default": []},
    "enabled": {"type": "bool", "default": True},
    "state": {"type": "str", "choices": ["started", "stopped", "restored"], "default": "started"},
    "sockets": {"type": "list", "elements": "str", "default": []},
    "restart": {"type": "str", "choices": ["auto", "defer", "never"], "default": "auto"},
    "ready": _list_of(
        {
            "type": {"type": "str", "choices": ["tcp", "http", "command"], "required": True},
            "host": {"type": "str", "default": "127.0.0.1"},
            "port": {"type": "int"},
            "url": {"type": "str"},
            "unix_socket": {"type": "path"},
            "path": {"type": "str", "default": "/"},
            "status": {"type": "list", "elements": "int", "default": [200]},
            "ca": {"type": "path"},
            "cert": {"type": "path"},
            "key": {"type": "path", "no_log": False},
            "argv": {"type": "list", "elements": "str"},
            "contains": {"type": "str"},
            "restart": {"type": "bool", "default": False},
        },
        required_if=[
            ("type", "tcp", ["port"]),
            ("type", "http", ["url", "unix_socket"], True),
            ("type", "command", ["argv"]),
        ],
        mutually_exclusive=[("url", "unix_socket")],
    ),
    "ready_timeout": {"type": "int", "default": 60},
    "wait": {"type": "bool", "default": True},
    # Its own options are checked by `_host_service/access`, which takes long to load.
    "etcd_auth": {"type": "dict", "no_log": False},
    "warnings": {"type": "list", "elements": "str", "default": []},
}

# One service by itself, or several of them.
ARGUMENTS: dict[str, t.Any] = {
    "name": {"type": "str"},
    "pki": {"type": "dict", "default": {}},
    **SERVICE,
    "services": {
        "type": "list",
        "elements": "dict",
        "options": {"name": {"type": "str", "required": True}, **SERVICE},
    },
}


# --- from parameters to a description ---------------------------------------------------------------------------


def _path(value: str, option: str) -> str:
    if not value.startswith("/") or value == "/" or os.path.normpath(value) != value or "\0" in value:
        raise ValueError(f"{option}: {value!r} must be an absolute path without '..', doubled or trailing slashes.")
    return value


def _mode(value: str, option: str) -> int:
    digits = value[2:] if value.startswith("0o") else value
    if not digits or len(digits) > 5 or digits.strip("01234567"):
        raise ValueError(f"{option}: mode {value!r} must be octal in quotes, like '0644'.")
    mode = int(digits, 8)
    if mode > 0o7777:
        raise ValueError(f"{option}: mode {value!r} must be at most '7777'.")
    return mode


def _unit(value: str, option: str) -> str:
    if len(value) > 255 or not UNIT_NAME.match(value):
        raise ValueError(
            f"{option}: {value!r} is not a systemd unit name such as 'etcd.service'; give it with its type."
        )
    return value


def _account(value: str, option: str) -> str:
    if not ACCOUNT_NAME.match(value):
        raise ValueError(
            f"{option}: {value!r} is not a valid account name; use up to 32 lower-case letters, digits, '-' and '_'."
        )
    return value


def _patch(item: t.Mapping[str, t.Any], option: str) -> bytes:
    content = _content(item, option)
    if item["merge"]:
        try:
            patch = json.loads(content)
        except ValueError:
            patch = None
        if not isinstance(patch, dict):
            raise ValueError(f"{option}: merge needs content that is a JSON object.")
    return content


def _content(item: t.Mapping[str, t.Any], option: str) -> bytes:
    if item.get("content") is not None:
        return str(item["content"]).encode()
    try:
        return base64.b64decode(item["content_b64"], validate=True)
    except (binascii.Error, ValueError):
        raise ValueError(f"{option}: content_b64 is not base64.") from None


def _file(item: t.Mapping[str, t.Any]) -> FileSpec:
    option = f"files[{item['path']}]"
    if item.get("validate") and "%s" not in item["validate"]:
        raise ValueError(
            f"{option}: validate {item['validate']!r} must hold %s, which stands for the path of the new content."
        )
    return FileSpec(
        path=_path(item["path"], "files"),
        content=_patch(item, option),
        owner=item["owner"],
        group=item["group"],
        mode=_mode(item["mode"], option),
        validate=item.get("validate"),
        sensitive=item["sensitive"],
        restart=item["restart"],
        merge=item["merge"],
    )


def _unpack(packed: str, option: str) -> dict[str, t.Any]:
    try:
        files = json.loads(zlib.decompress(base64.b64decode(packed, validate=True)))
    except (ValueError, zlib.error):
        files = None
    if not isinstance(files, dict):
        raise ValueError(f"{option}: packed is not a zlib-compressed, base64-encoded JSON object.")
    return files


def _tree(item: t.Mapping[str, t.Any]) -> TreeSpec:
    root = _path(item["root"], "trees")
    contents = item["files"] if item.get("packed") is None else _unpack(item["packed"], f"trees[{root}]")
    if not contents:
        raise ValueError(f"trees[{root}]: files is empty; a tree needs at least one file.")
    for relative in contents:
        if (
            not relative
            or relative.startswith("/")
            or os.path.normpath(relative) != relative
            or relative.split("/")[0] == ".."
        ):
            raise ValueError(f"trees[{root}]: {relative!r} must be a relative path inside the tree, without '..'.")
    link = item["link"]
    if not link or "/" in link or link in (".", "..") or VERSION_NAME.match(link):
        raise ValueError(f"trees[{root}]: link {link!r} must be a plain name that cannot be taken for a version.")
    files = {relative: str(text).encode() for relative, text in contents.items()}
    return TreeSpec(root=root, files=files, link=link, compile=item["compile"], restart=item["restart"])


def _absent(value: str) -> str:
    # A slip of the pen must not remove /etc.
    if _path(value, "absent").count("/") < 2:
        raise ValueError(f"absent: {value!r} is a top-level directory, which this module does not remove.")
    return value


def _check_ready(params: t.Mapping[str, t.Any]) -> None:
    if params["ready_timeout"] < 1:
        raise ValueError(f"ready_timeout: {params['ready_timeout']} must be at least 1 second.")
    for check in params["ready"]:
        if check["type"] == "command" and not check["argv"]:
            raise ValueError("ready: argv of a command must name a program.")
        if check["type"] == "tcp" and not 0 < check["port"] < 65536:
            raise ValueError(f"ready: port {check['port']} must be between 1 and 65535.")
        if check["type"] == "http" and check.get("url"):
            from .ready import url_problem

            problem = url_problem(check["url"])
            if problem:
                raise ValueError(problem + ".")


def desired_from(params: t.Mapping[str, t.Any]) -> Desired:
    """Turn module parameters into a description. Raises ValueError with one sentence for the user."""
    _check_ready(params)
    return Desired(
        name=_unit(params["name"], "name"),
        groups=tuple(_account(item["name"], "groups") for item in params["groups"]),
        users=tuple(
            UserSpec(
                name=_account(item["name"], "users"),
                group=_account(item.get("group") or item["name"], "users"),
                home=_path(item["home"], "users"),
                shell=_path(item["shell"], "users"),
                groups=tuple(_account(group, "users") for group in item["groups"]),
            )
            for item in params["users"]
        ),
        directories=tuple(
            DirectorySpec(
                _path(item["path"], "directories"),
                item["owner"],
                item["group"],
                _mode(item["mode"], f"directories[{item['path']}]"),
            )
            for item in params["directories"]
        ),
        files=tuple(_file(item) for item in params["files"]),
        links=tuple(
            LinkSpec(_path(item["path"], "links"), item["target"], item["restart"]) for item in params["links"]
        ),
        trees=tuple(_tree(item) for item in params["trees"]),
        absent=tuple(_absent(path) for path in params["absent"]),
        reads=tuple(_path(path, "reads") for path in params["reads"]),
        restore=tuple(_path(path, "restore") for path in params["restore"]),
        enabled=params["enabled"],
        state=params["state"],
        sockets=tuple(_unit(name, "sockets") for name in params["sockets"]),
        restart=params["restart"],
    )


# --- showing ----------------------------------------------------------------------------------------------------


def _summary(text: str) -> str:
    return f"({len(text)} characters, sha256 {hashlib.sha256(text.encode()).hexdigest()[:12]})"


def described(params: t.Mapping[str, t.Any]) -> list[t.Mapping[str, t.Any]]:
    """The parameters of each service."""
    return [params] if params["services"] is None else list(params["services"])


def printable(params: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
    """Parameters for the invocation that Ansible returns: contents as summaries, sensitive ones not at all."""
    if params.get("services") is not None:
        return {"services": [{**service, **printable(service)} for service in params["services"]]}
    files = []
    for item in params["files"]:
        shown = dict(item)
        for key in ("content", "content_b64"):
            if shown.get(key) is not None:
                shown[key] = HIDDEN if item["sensitive"] else _summary(str(shown[key]))
        files.append(shown)
    trees = []
    for item in params["trees"]:
        shown = {**item}
        if shown.get("packed") is not None:
            shown["packed"] = _summary(shown["packed"])
        else:
            shown["files"] = {path: _summary(str(text)) for path, text in item["files"].items()}
        trees.append(shown)
    return {"files": files, "trees": trees, **({"etcd_auth": AUTH_HIDDEN} if params.get("etcd_auth") else {})}


def secrets(params: t.Mapping[str, t.Any]) -> set[str]:
    """Texts to mask wherever they turn up in the result: sensitive contents, lines and words."""
    values: set[str] = set()
    for item in [file for service in described(params) for file in service["files"]]:
        if not item["sensitive"]:
            continue
        texts = [str(item[key]) for key in ("content", "content_b64") if item.get(key)]
        if item.get("content_b64"):
            with contextlib.suppress(ValueError):
                texts.append(_content(item, "").decode("utf-8", "replace"))
        for text in texts:
            values.add(text)
            values.update(line.strip() for line in text.splitlines() if len(line.strip()) >= 16)
            # a program may log the value of a variable, or a part of a URL, without what stands before it
            values.update(piece for piece in re.split(r"[=/\s]+", text) if len(piece) >= 32)
    for access in [service["etcd_auth"] for service in described(params) if service["etcd_auth"]]:
        users = access.get("users")
        for item in [access, *(users if isinstance(users, list) else [])]:
            values.add(str(item.get("password") or "") if isinstance(item, dict) else "")
    return values
