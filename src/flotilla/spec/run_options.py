# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads what users write in the syntax of ``docker run``: a service's ``arguments``, ``ports`` and ``volumes``.

The grammar is that of https://docs.docker.com/reference/cli/docker/container/run/. All parsers raise ValueError.
"""

from __future__ import annotations

import csv
import re
import typing as t
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from ..common.codec import annotations_of, without_none
from .container import FIELDS, ContainerConfig, Device, DiskLimit, Gpus, Mount, Port, Ulimit, merge_configs

_ALIASES = {
    "-c": "--cpu-shares",
    "-e": "--env",
    "-h": "--hostname",
    "-i": "--interactive",
    "-l": "--label",
    "-m": "--memory",
    "-p": "--publish",
    "-t": "--tty",
    "-u": "--user",
    "-v": "--volume",
    "-w": "--workdir",
    "--dns-opt": "--dns-option",
    "--net": "--network",
}
#: Options whose matter the cluster decides, with the key of a service that tells it how.
_KEYS = {
    "--ip": "networks",
    "--link": "uses",
    "--network-alias": "networks",
    "--pull": "pull",
    "--publish-all": "ports",
    "-P": "ports",
    "--restart": "restart",
    "--stop-timeout": "stop_timeout",
}
_SECONDS = {"h": 3600, "m": 60, "s": 1, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "ns": 1e-9}
_DURATION = r"([0-9]{1,19}(?:\.[0-9]+)?)(h|ms|m|us|µs|ns|s)"
_RANGE = r"([0-9]+)(?:-([0-9]+))?"
_PORT = re.compile(rf"(?:(?:(\[[0-9a-fA-F:.]+\]|[0-9.]*):)?(?:{_RANGE})?:)?{_RANGE}(?:/(tcp|udp|sctp))?")
_MOUNT_ALIASES = {"src": "source", "dst": "target", "destination": "target", "ro": "readonly"}
_MOUNT_KEYS = (
    *("type", "source", "target", "readonly", "bind-propagation", "tmpfs-size", "tmpfs-mode"),
    *("volume-driver", "volume-nocopy", "volume-opt", "volume-subpath"),
)


def parse_seconds(text: str) -> float:
    """Return a duration such as ``1m30s`` in seconds."""
    if not re.fullmatch(f"0|({_DURATION})+", text):
        raise ValueError("give a duration such as 1m30s")
    return float(sum(float(number) * _SECONDS[unit] for number, unit in re.findall(_DURATION, text)))


def parse_size(text: str) -> int:
    """Return a whole number, which may have a binary suffix as in ``1.5g``."""
    if not (match := re.fullmatch(r"(-?[0-9]{1,20})(\.[0-9]+)? ?(?:([kmgt])i?)?b?", text.lower())):
        raise ValueError("give a number, or a size such as 512m")
    number = float(match[1] + match[2]) if match[2] else int(match[1])
    return int(number * 1024 ** " kmgt".index(match[3] or " "))


def parse_port(text: str) -> Port:
    """Return the port of ``[[ADDRESS:][HOST[-LAST]]:]CONTAINER[-LAST][/PROTOCOL]``."""
    if match := _PORT.fullmatch(text):
        host, last_host, target, last = numbers = [int(number or 0) for number in match.group(2, 3, 4, 5)]
        count, hosts = (last or target) - target + 1, (last_host or host) - host + 1
        if target and max(numbers) < 65536 and min(count, hosts) > 0 and (count in (1, hosts) or not host):
            choice = last_host if count < hosts else 0
            return Port(target, host, (match[1] or "").strip("[]"), match[6] or "tcp", choice, count)
    raise ValueError("give [[ADDRESS:]HOST:]CONTAINER[/udp], such as 8080:80")


def parse_volume(text: str) -> Mount:
    """Return the mount of ``[SOURCE:]TARGET[:FLAGS]``. The engine judges the flags."""
    source, target, *rest = text.split(":", 2) if ":" in text else ("", text)
    flags = rest[0].split(",") if rest else []
    return Mount(source, target.rstrip("/"), "ro" in flags, flags=tuple(f for f in flags if f not in ("ro", "rw")))


def _parse_switch(text: str) -> bool:
    if text.lower() not in ("", "true", "1", "false", "0"):
        raise ValueError("give true or false")
    return text.lower() not in ("false", "0")


def _parse_cpus(text: str) -> float:
    if not re.fullmatch(r"[0-9]{0,4}\.?[0-9]{1,17}", text):
        raise ValueError("give a number such as 0.5")
    return float(text)


def _parse_exposed(text: str) -> str:
    if ":" in text or not _PORT.fullmatch(text):
        raise ValueError("give a port of the container, or a range such as 80-82")
    parse_port(text)
    return text


def _split_fields(text: str, known: Sequence[str]) -> list[tuple[str, str]]:
    """Return the keys and values of a line of CSV, such as ``type=bind,readonly``."""
    try:
        pairs = [field.partition("=") for field in next(csv.reader([text]), [])]
    except csv.Error:
        raise ValueError("give KEY=VALUE pairs with commas between them, in one line") from None
    fields = [(_MOUNT_ALIASES.get(key, key), value) for key, _equals, value in pairs]
    if unknown := [key for key, _value in fields if key not in known]:
        raise ValueError(f"{unknown[0]} is unsupported, so use only {', '.join(known)}")
    return fields


def _check_mount(fields: Mapping[str, str]) -> None:
    """Refuse the fields of a mount that would have no effect, or another one than they say."""
    kind, source = fields["type"], fields.get("source", "")
    for key in fields:
        if ("-" in key and not key.startswith(kind)) or (kind, key) == ("tmpfs", "source"):
            raise ValueError(f"{key} does not go with the type {kind}, so remove it")
    if source.startswith("/") != (kind == "bind"):
        raise ValueError("give an absolute path as the source with type=bind, and a name for a volume")
    if kind == "volume" and not source and (more := fields.keys() - {"type", "source", "target"}):
        raise ValueError(f"give a source, as {min(more)} needs a volume with a name")


def _parse_mount(text: str) -> ContainerConfig:
    pairs = _split_fields(text, _MOUNT_KEYS)
    fields = {"type": "volume", **dict(pairs)}
    target, read_only = fields.get("target", "").rstrip("/"), _parse_switch(fields.get("readonly", "0"))
    if not target or fields["type"] not in ("volume", "bind", "tmpfs"):
        raise ValueError("give a target, and the type volume, bind or tmpfs")
    _check_mount(fields)
    if fields["type"] == "tmpfs":
        options = [f"{key.removeprefix('tmpfs-')}={value}" for key, value in pairs if key.startswith("tmpfs-")]
        return ContainerConfig(tmpfs={target: ",".join(["ro"] * read_only + options)})
    flags = fields.get("bind-propagation"), "nocopy" * _parse_switch(fields.get("volume-nocopy", "0"))
    mount = Mount(
        fields.get("source", ""),
        target,
        read_only,
        fields.get("volume-subpath", ""),
        fields.get("volume-driver", "local"),
        tuple(value for key, value in pairs if key == "volume-opt"),
        tuple(filter(None, flags)),
        must_exist=fields["type"] == "bind",
    )
    return ContainerConfig(volumes=(mount,))


def _parse_device(text: str) -> Device:
    if "=" in text:
        return Device(text)
    source, *rest = text.split(":", 2)
    permissions = rest.pop() if rest and not rest[-1].startswith("/") else "rwm"
    return Device(source, rest[0] if rest else source, permissions)


def _parse_gpus(text: str) -> Gpus:
    named = re.sub(r"^(all|[0-9]+)\b", r"count=\1", text)
    fields = dict(_split_fields(named, ("capabilities", "count", "device", "driver")))
    ids, capabilities = (tuple(filter(None, fields.get(key, "").split(","))) for key in ("device", "capabilities"))
    return Gpus(fields.get("driver", ""), parse_size(fields.get("count", "1").replace("all", "-1")), ids, capabilities)


def _parse_ulimit(text: str) -> Ulimit:
    name, _equals, limits = text.partition("=")
    soft, _colon, hard = limits.partition(":")
    return Ulimit(name, parse_size(soft), parse_size(hard or soft))


_BY_TYPE: dict[object, Callable[[str], object]] = {
    str: str,
    bool: _parse_switch,
    int: parse_size,
    float: parse_seconds,
    Device: _parse_device,
    DiskLimit: lambda text: DiskLimit(text.rpartition(":")[0], parse_size(text.rpartition(":")[2])),
    Gpus: _parse_gpus,
    Mount: parse_volume,
    Port: parse_port,
    Ulimit: _parse_ulimit,
}
_BY_FIELD: dict[str, Callable[[str], object]] = {
    "cpus": _parse_cpus,
    "entrypoint": lambda text: (text,) if text else (),
    "environment": lambda text: dict([text.split("=", 1)]) if "=" in text else {text: None},
    "expose": lambda text: (_parse_exposed(text),),
    "extra_hosts": lambda text: (text.replace("=", ":", 1),),
    "health_test": lambda text: ("CMD-SHELL", text),
    "tmpfs": lambda text: dict([text.partition(":")[::2]]),
}


def _find_type(option: str) -> t.Any:
    return without_none(annotations_of(ContainerConfig)[FIELDS[option]])


def parse_option(option: str, text: str) -> ContainerConfig:
    """Return what one option, by its long name, sets with this value."""
    if option == "--mount":
        return _parse_mount(text)
    if option == "--no-healthcheck":
        return ContainerConfig(health_test=("NONE",) if _parse_switch(text) else None)
    field, kind = FIELDS[option], _find_type(option)
    value: t.Any
    if field in _BY_FIELD:
        value = _BY_FIELD[field](text)
    elif t.get_origin(kind) is Mapping:
        value = dict([text.partition("=")[::2]])
    elif t.get_origin(kind) is Sequence:
        value = (_BY_TYPE[t.get_args(kind)[0]](text),)
    else:
        value = _BY_TYPE[kind](text)
    return ContainerConfig(**{field: value})


def _explain_unknown(option: str) -> str:
    if option in _KEYS:
        return f"{option}: use the key {_KEYS[option]} in its place"
    import difflib  # the daemons load this module, and are to be small

    near = difflib.get_close_matches(option, FIELDS, 1, 0.8)
    return f"{option}, which is unsupported: {f'did you mean {near[0]}?' if near else 'remove it'}"


def _split_options(words: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the long name and the value of each option: ``--a=b``, ``--a b``, ``-a b``, ``-ab``, or ``-itp 80``."""
    rest = list(words)
    while rest:
        word = rest.pop(0)
        if not word.startswith("-"):
            raise ValueError(f'"{word}", which is no option: put the command into command')
        name = word.partition("=")[0] if word.startswith("--") else word[:2]
        option, tail = _ALIASES.get(name, name), word[len(name) :]
        if option not in (*FIELDS, "--mount", "--no-healthcheck"):
            raise ValueError(_explain_unknown(option))
        is_switch = option == "--no-healthcheck" or (option in FIELDS and _find_type(option) is bool)
        if is_switch and not tail.startswith("="):
            rest[:0] = [f"-{tail}"] if tail else []
            yield option, ""
        elif tail or rest:
            yield option, tail.removeprefix("=") if tail else rest.pop(0)
        else:
            raise ValueError(f"{option} without a value: add one")


def parse_arguments(words: Iterable[str]) -> ContainerConfig:
    """Return what options of ``docker run`` set. The text of an error can follow "arguments holds"."""
    configs = []
    for option, text in _split_options(words):
        try:
            configs.append(parse_option(option, text))
        except ValueError as error:
            raise ValueError(f'{option} with "{text}": {error}') from None
    if len({config.network_mode for config in configs} - {None}) > 1:
        raise ValueError("--network twice: keep one, or use the key networks")
    return merge_configs(*configs)
