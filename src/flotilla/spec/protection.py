# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The keys that concern a whole application: its backups, and the verification of its copies."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from ..common.lazy_dataclass import dataclass
from .keys import key

#: At most weekdays, date, time and zone: five fields are a line of cron. systemd has the last word.
CALENDAR = re.compile(r" *[\w*:,./~+-]+( +[\w*:,./~+-]+){0,3} *", re.ASCII)
#: What a clone may be allowed, beside paths of the machine and the names of volumes, networks and services.
INTERNET, DEVICES, SOCKET, HOST_NETWORK = PERMISSIONS = ("internet", "devices", "socket", "host-network")
_ALLOW = (
    "What the clone may use although its source or others do: V(internet), V(devices), V(socket), V(host-network), a"
    " path of the machine, or the name of a volume, network or service."
)
#: The value of ``verify.times`` for no verifications but those that a person asks for.
NEVER = "never"
_UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400}


def parse_duration(text: str, units: str = "smhdw") -> int | None:
    """Return the seconds of a duration such as 3d, in one of these units; None if it is none."""
    match = re.fullmatch(f"([1-9][0-9]{{0,4}})([{units}])", text)
    return int(match[1]) * _UNITS[match[2]] if match else None


@dataclass(frozen=True, kw_only=True)
class BackupSettings:
    """Where and when all data of the application are backed up, with restic."""

    target: str = key(
        "Where the repository C(TARGET/APPLICATION) is, or is created, in any form that restic supports, such as"
        " V(s3:https://HOST/BUCKET), V(sftp:USER@HOST:/srv/backups) or V(rest:https://HOST). A path has to be the same"
        " storage on all machines.",
        guard=True,
    )
    password: str = key(
        "Password of the repository. Keep it elsewhere, too; without it nobody can read the backups.",
        secret=True,
        guard=True,
    )
    environment: Mapping[str, object] = key(
        "What restic needs to reach it, such as C(AWS_ACCESS_KEY_ID). It is encrypted in the cluster.",
        default_factory=dict,
        secret=True,
    )
    ssh_key: str = key(
        "For an V(sftp:) target, the content of a private key without a passphrase. It is encrypted in the cluster. By"
        " default each machine logs in with root's own setup of ssh.",
        default="",
        secret=True,
        guard=True,
    )
    host_key: str = key(
        "With C(ssh_key), the public key of the server, such as V(ssh-ed25519 AAAA...), or several on a line each.",
        default="",
        guard=True,
    )
    # not "schedule": x-flotilla.backup also holds the keys of a job that is called backup
    times: str = key(
        "A systemd calendar event, such as V(hourly) or V(03:30 Europe/Berlin); in UTC unless it names a zone.",
        default="daily",
        guard=True,
    )
    keep: str = key(
        "How far back it can be restored, such as V(48h), V(30d) or V(8w). Older backups are removed, but for the"
        " newest of them. V(forever) removes none, as an append-only target requires.",
        default="14d",
    )
    stop: bool | None = key(
        "Whether all services stop for the moment of a backup. By default it reads a snapshot, and pauses only the"
        " services whose data can have none, unless there is a C(dump). With V(false) none pauses: such files are read"
        " while they change, which ruins the backup of a database.",
        default=None,
    )

    def locate_repository(self, application: str) -> str:
        """Return where an application's repository is, as restic takes it."""
        return f"{self.target.rstrip('/')}/{application}"

    @property
    def keep_seconds(self) -> int | None:
        """The seconds that ``keep`` stands for; 0 for ever, None if it is invalid."""
        return 0 if self.keep == "forever" else parse_duration(self.keep, "hdw")


@dataclass(frozen=True, kw_only=True)
class VerifySettings:
    """How and when the standby copy and the newest backup are verified, by starting a clone of each."""

    times: str = key(
        "A systemd calendar event, such as V(Sun 04:00); in UTC unless it names a zone. Without it the first backup is"
        " verified, and then one each week, when the cluster has room. With V(never) only C(flotilla verify) does so.",
        default="",
        guard=True,
    )
    check: Mapping[str, object] = key(
        "Maps services to a shell command, which runs in the clone's container once all are up, and must exit with 0.",
        default_factory=dict,
        guard=True,
    )
    allow: Sequence[str] = key(_ALLOW, default=())


#: The class of each, by its key in x-flotilla.
SETTINGS: Mapping[str, type] = {"backup": BackupSettings, "verify": VerifySettings}
