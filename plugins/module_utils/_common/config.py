# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""fleetd's configuration: ``fleet.conf`` and ``FLEET_*`` variables, with upstream's keys and some of our own.

The same file is ``flotilla/config.py`` on the hosts, so it uses the standard library only; role fleet checks with
it what it is about to write.
"""

from __future__ import annotations

import datetime
import json
import os
import re
from collections.abc import Callable, Mapping
from dataclasses import field, fields
from pathlib import Path
from urllib.parse import urlsplit

from .layout import UNIT_FILES
from .lazy_dataclass import dataclass

DEFAULT_PREFIX = "/_coreos.com/fleet/"
ETCD_WAITS = "/etc/apt/apt.conf.d/52flotilla-etcd-waits"
"""There while updates leave etcd alone. Its first line says why, its time since when."""
_DURATION = re.compile(r"(\d+(?:\.\d+)?)(ms|s|m|h)")
_SECONDS = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0}
IGNORED = {"verify_units", "authorized_keys_file", "enable_grpc", "disable_watches"}
"""Keys of upstream that mean nothing here; they are accepted so that an old file still works."""


def normal_prefix(prefix: str) -> str:
    """What fleet's keys begin with, with a slash at both ends."""
    return "/" + prefix.strip("/") + "/" if prefix.strip("/") else "/"


class ConfigError(ValueError):
    """A setting that cannot be used; the text names the key, the value and what is allowed."""


DAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")


@dataclass(frozen=True)
class Window:
    """A time of the week, on the machine's own clock. It begins on ``days`` (0 is Monday) and may go past midnight."""

    days: frozenset[int]
    begin: int
    """Minutes since midnight."""
    minutes: int

    def open_for(self, now: datetime.datetime) -> float | None:
        """Seconds since it opened; None while it is closed."""
        midnight = now.replace(hour=0, minute=0, second=0, microsecond=0)
        for days_ago in (0, 1):
            day = midnight - datetime.timedelta(days=days_ago)
            passed = (now - day).total_seconds() - self.begin * 60
            if day.weekday() in self.days and 0 <= passed < self.minutes * 60:
                return passed
        return None


@dataclass(frozen=True)
class Config:
    """Settings by the names they have in the file. Times are in seconds."""

    verbosity: int = 0
    etcd_servers: tuple[str, ...] = ("http://127.0.0.1:2379",)
    etcd_username: str = ""
    etcd_password: str = field(default="", repr=False)
    etcd_credentials: str = ""
    etcd_cafile: str = ""
    etcd_certfile: str = ""
    etcd_keyfile: str = ""
    etcd_key_prefix: str = DEFAULT_PREFIX
    etcd_request_timeout: float = 2.0
    engine_reconcile_interval: float = 2.0
    public_ip: str = ""
    metadata: Mapping[str, str] = field(default_factory=dict)
    agent_ttl: float = 5.0
    partition_grace: float | None = None
    """If it is set, a database with a synchronous log waits as long as all other fenced units."""
    units_directory: str = f"{UNIT_FILES}/"
    state_directory: str = "/run/fleet/agent/"
    systemd_user: bool = False
    token_limit: int = 100
    disable_engine: bool = False
    reboot_window: Window | None = None
    self_updating: bool = False
    """Whether the system installs its own updates, as Flatcar and Fedora CoreOS do."""
    socket: str = "/run/fleet.sock"
    listen: tuple[str, int] | None = None
    listen_cafile: str = ""
    listen_certfile: str = ""
    listen_keyfile: str = ""
    notify_command: str = ""
    """A file with what the shell runs when something needs attention; "": nothing."""
    heartbeat_url: str = ""
    """A file with the URL that the leader requests every minute; "": none."""
    etcd_member: bool = False
    """Whether this host is one, and so runs ``notify_command`` when there is no quorum."""
    etcd_upkeep: str = ""
    """A file with the URL of this host's member and a login that may defragment it; "": fleetd leaves etcd alone."""

    @property
    def machine_ttl(self) -> int:
        """Time to live of the machine's lease, whole seconds, at least 2 (etcd gives no shorter lease anyway)."""
        return max(2, round(self.agent_ttl))

    @property
    def fence_grace(self) -> float:
        """Seconds that a machine without a lease has to stop its fenced units."""
        return 10.0 if self.partition_grace is None else self.partition_grace

    @property
    def engine_ttl(self) -> int:
        """Time to live of leadership: upstream's five intervals, but never longer than a machine is given."""
        return max(2, min(round(5 * self.engine_reconcile_interval), self.machine_ttl))


@dataclass(frozen=True)
class Login:
    """A user of etcd; without a name requests are nobody's."""

    name: str = ""
    password: str = field(default="", repr=False)


PARTS = ("machine", "engine", "api")
"""The parts of fleetd that may be users of etcd of their own, each allowed to write what it has to."""


def logins(config: Config) -> dict[str, Login]:
    """The user of each part: from the file ``etcd_credentials``, else ``etcd_username`` for all.

    The file has a line ``part=user:password`` for each; the engine needs none where it is disabled.
    """
    if not config.etcd_credentials:
        return dict.fromkeys(PARTS, Login(config.etcd_username, config.etcd_password))
    path = Path(config.etcd_credentials)
    try:
        lines = path.read_text(encoding="utf-8").split()
    except (OSError, UnicodeDecodeError) as exc:
        raise ConfigError(f"cannot read etcd_credentials: {exc}") from None
    users: dict[str, Login] = {}
    for line in lines:
        part, _equals, text = line.partition("=")
        name, colon, password = text.partition(":")
        if part not in PARTS or not (name and colon and password):
            # the line may be a password: it is not shown
            raise ConfigError(f"{path} has a line that is not part=user:password with a part of {', '.join(PARTS)}")
        users[part] = Login(name, password)
    missing = [part for part in PARTS if part not in users and not (part == "engine" and config.disable_engine)]
    if missing:
        raise ConfigError(f"{path} has no user for {' and '.join(missing)}: add {missing[0]}=user:password")
    return users


def duration(key: str, text: str) -> float:
    """Seconds of a Go duration ("30s", "1m30s") or of a bare number of seconds."""
    try:
        return _not_negative(key, float(text))
    except ConfigError:
        raise
    except ValueError:
        pass
    parts = _DURATION.findall(text)
    if not parts or "".join(number + unit for number, unit in parts) != text:
        raise ConfigError(f"{key} is {text!r}; allowed is a duration such as 30s, 1m30s or 500ms")
    return sum(float(number) * _SECONDS[unit] for number, unit in parts)


def _not_negative(key: str, value: float) -> float:
    if not 0 <= value < 1e9:
        raise ConfigError(f"{key} is {value}; allowed is a number of seconds (0 or greater)")
    return value


#: The words that switch a setting on.
TRUE = ("true", "1", "t", "yes", "on")


def _boolean(key: str, text: str) -> bool:
    if text.lower() in TRUE:
        return True
    if text.lower() in ("false", "0", "f", "no", "off", ""):
        return False
    raise ConfigError(f"{key} is {text!r}; allowed are true and false")


def _integer(key: str, text: str, least: int, most: int) -> int:
    try:
        number = int(text)
    except ValueError:
        number = least - 1
    if not least <= number <= most:
        raise ConfigError(f"{key} is {text!r}; allowed is a whole number from {least} to {most}")
    return number


def _is_host(name: str) -> bool:
    """Whether a name may be looked up; Python raises what is no OSError for others."""
    try:
        return bool(name.encode("idna"))
    except UnicodeError:
        return False


def _is_server(url: str) -> bool:
    try:
        parts = urlsplit(url)
        return bool(re.fullmatch(r"https?://[^/\s]+/?", url)) and parts.port != 0 and _is_host(parts.hostname or "")
    except ValueError:  # a port or an IPv6 address that is none
        return False


def servers(key: str, text: str) -> tuple[str, ...]:
    """URLs from a JSON list or a list with commas."""
    if text.startswith("["):
        try:
            urls = json.loads(text)
        except ValueError as exc:
            raise ConfigError(f"{key} is {text!r}, which begins like a JSON list but is invalid: {exc}") from None
    else:
        urls = [part.strip() for part in text.split(",")]
    urls = tuple(str(url) for url in urls if url)
    for url in urls:
        if not _is_server(url):
            raise ConfigError(f"{key} holds {url!r}; allowed are URLs such as https://192.0.2.1:2379")
    if not urls:
        raise ConfigError(f"{key} is empty; give at least one URL")
    return urls


def name_audit_prefix(prefix: str) -> str:
    """Return the prefix of the audit log of the fleet whose other keys have this one."""
    return f"/flotilla/audit{prefix}"


def name_pieces_prefix(prefix: str) -> str:
    """Return the prefix of the large project files of the fleet whose other keys have this one."""
    return f"/flotilla/pieces{prefix}"


def host_and_port(key: str, text: str) -> tuple[str, int] | None:
    """``HOST:PORT`` or ``[IPV6]:PORT``; "" is none."""
    parts = re.fullmatch(r"(?:\[([0-9A-Fa-f:.]+)\]|([^][:\s]*)):([0-9]{1,5})", text)
    if parts and 0 < int(parts[3]) <= 65535 and (not parts[2] or _is_host(parts[2])):
        return parts[1] or parts[2], int(parts[3])
    if text:
        raise ConfigError(f"{key} is {text!r}; allowed is HOST:PORT, such as 0.0.0.0:49153 or [::]:49153")
    return None


def metadata(key: str, text: str) -> dict[str, str]:
    """``k=v,k=v`` as a map."""
    pairs: dict[str, str] = {}
    for part in filter(None, (piece.strip() for piece in text.split(","))):
        name, equals, value = part.partition("=")
        if not (name and equals and value) or "=" in value:
            raise ConfigError(f"{key} holds {part!r}; allowed is key=value, several separated by commas")
        pairs[name.strip()] = value.strip()
    return pairs


def _days(text: str) -> frozenset[int]:
    """Days as systemd writes them, "Sat,Sun" or "Mon..Fri"; "" is every day. Raises ValueError for others."""
    days: set[int] = set()
    for part in text.split(",") if text else ["Mon..Sun"]:
        first, _dots, last = part.partition("..")
        begin, end = (DAYS.index(day.capitalize()) for day in (first, last or first))
        days.update(day % 7 for day in range(begin, end + 1 if begin <= end else end + 8))
    return frozenset(days)


def window(key: str, text: str) -> Window | None:
    """``[DAYS ]HH:MM-HH:MM``; "" is none."""
    if not text:
        return None
    clock = r"([01]\d|2[0-3]):([0-5]\d)"
    parts = re.fullmatch(rf"(?:(\S+)\s+)?{clock}-{clock}", text)
    try:
        if parts is None:
            raise ValueError(text)
        begin, end = (int(parts[at]) * 60 + int(parts[at + 1]) for at in (2, 4))
        return Window(_days(parts[1] or ""), begin, (end - begin) % 1440 or 1440)
    except ValueError:
        allowed = "days and two times, such as Sun 02:00-04:00, Mon..Fri 23:30-01:00 or 03:00-04:00"
        raise ConfigError(f"{key} is {text!r}; allowed are {allowed}") from None


def _unquote(text: str) -> str:
    return text[1:-1] if len(text) >= 2 and text[0] == text[-1] and text[0] in "\"'" else text


def parse(text: str, origin: str) -> dict[str, str]:
    """``key=value`` lines; comments begin with # or ;, sections are not used."""
    settings: dict[str, str] = {}
    for number, line in enumerate(text.splitlines(), 1):
        line = line.strip()
        if not line or line[0] in "#;[":
            continue
        key, equals, value = line.partition("=")
        if not equals:
            raise ConfigError(f"{origin}, line {number}: {line!r} is not key=value")
        settings[key.strip()] = _unquote(value.strip())
    return settings


_READERS: dict[str, Callable[[str, str], object]] = {
    "etcd_servers": servers,
    "listen": host_and_port,
    "metadata": metadata,
    "reboot_window": window,
    **dict.fromkeys(("etcd_request_timeout", "engine_reconcile_interval", "agent_ttl", "partition_grace"), duration),
    **dict.fromkeys(("systemd_user", "disable_engine", "self_updating", "etcd_member"), _boolean),
    "verbosity": lambda key, text: _integer(key, text, 0, 9),
    "token_limit": lambda key, text: _integer(key, text, 1, 65535),
    "etcd_key_prefix": lambda _key, text: normal_prefix(text),
}
"""How settings are read that are no text; by key, with key and text."""


def read(key: str, text: str) -> object:
    """The value of one setting."""
    known = {item.name for item in fields(Config)}
    if key not in known:
        raise ConfigError(f"unknown setting {key}; allowed are {', '.join(sorted(known))}")
    return _READERS[key](key, text) if key in _READERS else text


def build(settings: Mapping[str, str]) -> tuple[Config, list[str]]:
    """The configuration and warnings about keys that have no effect."""
    warnings = [f"setting {key} has no effect in this fleet" for key in settings if key in IGNORED]
    values = {key: read(key, text) for key, text in settings.items() if key not in IGNORED}
    config = Config(**values)  # type: ignore[arg-type]
    _check_tls(config)
    return config, warnings


def _check_tls(config: Config) -> None:
    if bool(config.etcd_certfile) != bool(config.etcd_keyfile):
        raise ConfigError("etcd_certfile and etcd_keyfile go together: set both or none")
    if config.listen and not (config.listen_cafile and config.listen_certfile and config.listen_keyfile):
        raise ConfigError(
            "listen is set without TLS: set listen_cafile, listen_certfile and listen_keyfile too; "
            "the API over TCP is offered with client certificates only"
        )


def load(path: Path, environment: Mapping[str, str] | None = None) -> tuple[Config, list[str]]:
    """Settings of the file (none: defaults), with ``FLEET_*`` variables of the environment (None: ours) over them."""
    environment = os.environ if environment is None else environment
    settings: dict[str, str] = {}
    if path.exists():
        try:
            text = path.read_text(encoding="utf-8")
        except UnicodeDecodeError as exc:
            raise ConfigError(f"{path} is not UTF-8 text: byte {exc.start} is {exc.object[exc.start]:#04x}") from None
        settings.update(parse(text, str(path)))
    names = {item.name for item in fields(Config)} | IGNORED
    for name in names:
        value = environment.get(f"FLEET_{name.upper()}")
        if value is not None:
            settings[name] = value
    return build(settings)
