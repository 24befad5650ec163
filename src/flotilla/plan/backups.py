# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a deployment's ``backup``, ``dump`` and ``verify`` mean, and what is wrong with them. Pure."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Mapping

from ..common.unit.name import expand
from ..messages import sftp
from ..messages.data_calls import POSTGRES, Dump
from ..messages.protection import LIVE, SNAPSHOT, STOP
from ..messages.releases import CREATE, REMOVE, UPDATE, Change
from ..messages.secrets import find_placeholders
from ..messages.volumes import covers, is_bind, is_folder
from ..spec.deployment import Deployment
from ..spec.protection import CALENDAR, NEVER, BackupSettings, VerifySettings
from ..spec.service import Service
from .data import data_mounts


def choose_method(deployment: Deployment) -> str:
    """Return what the backups of a deployment do for their data to be from one moment.

    With STOP all services pause, with SNAPSHOT only those whose data can have no snapshot, and with LIVE none.
    """
    stop = deployment.backup and deployment.backup.stop
    if stop:
        return STOP
    return LIVE if stop is not None or any(one.dump for one in deployment.services) else SNAPSHOT


def digest_settings(deployment: Deployment) -> str:
    """Return a word for the target and the dumps of a deployment, which only a backup can try; "" without backups."""
    if deployment.backup is None:
        return ""
    settings = [deployment.backup.target, {one.name: one.dump for one in deployment.services if one.dump}]
    return hashlib.sha256(json.dumps(settings, sort_keys=True).encode()).hexdigest()[:16]


def list_dumps(service: Service, unit: str) -> list[Dump]:
    """Return the dumps of one replica of a valid service."""
    mounts = {one.target.rstrip("/"): (expand(one.source, unit), one.subfolder) for one in data_mounts(service)}
    if isinstance(service.dump, Mapping):
        return [Dump(unit, str(command), folder, mounts) for folder, command in service.dump.items()]
    return [Dump(unit, POSTGRES, "", mounts)] if service.dump else []


def _find_dump_errors(service: Service, backup: BackupSettings | None) -> Iterator[str]:
    dump = service.dump
    is_mapping = isinstance(dump, Mapping) and all(isinstance(x, str) and x for pair in dump.items() for x in pair)
    if dump != POSTGRES and not is_mapping:
        yield f"dump is neither {POSTGRES} nor a mapping: give one such as {{/data: COMMAND}}"
    elif isinstance(dump, Mapping):
        for folder in dump:
            if not any(covers(one.target.rstrip("/"), folder) for one in data_mounts(service)):
                yield f'dump holds "{folder}", which is in no volume: mount one there'
    if backup is None:
        yield "dump has no effect without the application's backup: add that, or remove dump"
    elif backup.stop:
        yield "dump and backup.stop are mutually exclusive: remove one"
    if service.ends:
        yield "dump needs a container that runs all the time: give it to the service of the database"


def _find_login_errors(backup: BackupSettings) -> Iterator[str]:
    if not backup.target.startswith(sftp.SCHEME):
        yield "backup.ssh_key and backup.host_key are for a target that begins with sftp: remove them"
        return
    if not (find_placeholders(backup.ssh_key) or "PRIVATE KEY-----" in backup.ssh_key):
        yield "backup.ssh_key has no private key: give the content of its file, best as a secret, such as ${BACKUP_KEY}"
    if not (find_placeholders(backup.host_key) or sftp.list_host_keys(backup.host_key)):
        yield f"backup.host_key has no public key, by which machines know the server: give {sftp.HOST_KEY_HINT}"


def _find_backup_errors(backup: BackupSettings, deployment: Deployment) -> Iterator[str]:
    if ":" not in backup.target and not backup.target.startswith("/"):
        yield f'backup.target is "{backup.target}": give an absolute path, or an address such as sftp:USER@HOST:/FOLDER'
    if backup.target.startswith("rclone:") and "=" in backup.target.rpartition(":")[0]:
        yield (
            "backup.target has options of rclone, which may be secret, and a target is stored and shown as it is: give"
            " them in backup.environment, as RCLONE_CONFIG_REMOTE_OPTION"
        )
    if backup.ssh_key or backup.host_key:
        yield from _find_login_errors(backup)
    if backup.keep_seconds is None:
        yield f'backup.keep is "{backup.keep}": give hours, days or weeks, such as 48h, 30d or 8w, or forever'
    for one in (mount for service in deployment.services for mount in data_mounts(service)):
        if one.has_device and not is_bind(one.options):
            yield (
                f"backup cannot save {one.source}, a disk that is mounted only while the container runs: mount the disk"
                " on the machine, and give its folder"
            )


def _find_verify_errors(verify: VerifySettings, deployment: Deployment) -> Iterator[str]:
    if not deployment.backup and not any(one.standby for one in deployment.services):
        yield "verify has no copy to start: add backup or standby, or remove verify"
    running = [one.name for one in deployment.services if not one.ends and one.replicas != 0]
    for name, command in verify.check.items():
        if name not in running:
            yield f'verify.check holds "{name}", which is no long-running service: give one of {", ".join(running)}'
        if not isinstance(command, str) or not command.strip():
            yield f"verify.check.{name} is no shell command: give a text"


def list_calendars(deployment: Deployment) -> dict[str, str]:
    """Return the calendar events of a deployment's backups and verifications, by their keys."""
    settings = {"backup.times": deployment.backup, "verify.times": deployment.verify}
    return {
        key: one.times
        for key, one in settings.items()
        if one and one.times and (key, one.times) != ("verify.times", NEVER)
    }


def explain_calendar_error(key: str, text: str) -> str:
    """Return the error for a key whose value is no calendar event."""
    return f'{key} is "{text}": give a calendar event of systemd that recurs, such as hourly or *-*-* 03:30:00'


def find_errors(deployment: Deployment) -> Iterator[str]:
    """Yield what is wrong with these keys, in a deployment whose services can be read."""
    for service in (one for one in deployment.services if one.dump):
        yield from (f"service {service.name}: {text}" for text in _find_dump_errors(service, deployment.backup))
    yield from _find_backup_errors(deployment.backup, deployment) if deployment.backup else ()
    yield from _find_verify_errors(deployment.verify, deployment) if deployment.verify else ()
    for key, text in list_calendars(deployment).items():
        if not CALENDAR.fullmatch(text):
            yield explain_calendar_error(key, text)


def list_changes(old: Deployment, new: Deployment) -> Iterator[Change]:
    """Yield what a release changes of these keys, which no unit has. Both deployments are as releases store them."""

    def extract(deployment: Deployment) -> dict[str, object]:
        dumps = {one.name: one.dump for one in deployment.services if one.dump}
        backup = deployment.backup and (deployment.backup, deployment.backup_file, dumps)
        return {"(backup)": backup, "(verify)": deployment.verify}

    had, has = extract(old), extract(new)
    for name in (name for name in has if had[name] != has[name]):
        yield Change(name, CREATE if not had[name] else UPDATE if has[name] else REMOVE)


def judge(deployment: Deployment, before: Deployment) -> tuple[list[str], list[str]]:
    """Return the errors and the warnings about the backups of a deployment that has its images' volumes."""
    if deployment.backup is None:
        return [], []
    mounts = [mount for one in deployment.services for mount in data_mounts(one)]
    errors = [] if mounts else ["backup is set, but no service has a volume: add one, or remove backup"]
    if before.backup and choose_method(before) == choose_method(deployment):
        return errors, []
    warnings = []
    if choose_method(deployment) == SNAPSHOT:
        if folders := {one.source for one in mounts if not one.read_only and (is_folder(one.source) or one.has_device)}:
            warnings.append(
                f"{', '.join(sorted(folders))} can have no snapshot, so services pause for each backup, and requests"
                " wait: use a plain volume, or dump for a database"
            )
        had_pool = before.backup or any(one.standby for one in (*before.services, *deployment.services))
        if not had_pool and any(map(data_mounts, before.services)):
            warnings.append("the services with data will restart once for the first backup, and requests wait")
    remote = {one.source for service in deployment.services for one in service.config.volumes if not one.is_on_machine}
    warnings += [f"{name} is on a file server, and in no backup: back it up there" for name in sorted(remote)]
    return errors, warnings
