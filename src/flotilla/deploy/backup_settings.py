# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads where a project's backups are, also while the variables of its services are missing: a backup has these."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection
from dataclasses import replace

from ..common import codec
from ..compose.branches import list_uses
from ..compose.extension import read_settings
from ..compose.install import ComposeError
from ..compose.program import NoFileError
from ..compose.report import Report
from ..messages.secrets import find_placeholders
from ..spec.protection import BackupSettings
from .errors import RefusedError
from .sources import Sources


def read_backup_settings(
    sources: Sources, secrets: Collection[str], ask: Callable[[str], str]
) -> BackupSettings | None:
    """Return ``backup`` of the compose files; None if there are no files, or they lack it. Raises RefusedError.

    :param secrets: the names of those that the cluster has for the application
    :param ask: returns the value of a variable that ``backup`` lacks, or ""
    """
    try:
        source, compose = sources.selection.open()
        uses = list_uses(repr(source.contents()), {})
        needed = {use.name for use in uses if not use.operator or "?" in use.operator} - {"COMPOSE_PROJECT_NAME"}
        missing = needed.difference(secrets, compose.variables(needed, "unnamed") if needed else ())
    except NoFileError:
        return None
    except ComposeError as error:
        raise RefusedError(error.args) from None
    config = sources.read_compose([*secrets, *sorted(missing)])
    report = Report(config.source)
    backup: BackupSettings | None = read_settings(config.model, report).get("backup")
    lacking = sorted(missing & find_placeholders(json.dumps(codec.encode(backup)))) if backup else []
    # A prompt would take the first line of a key, and leave the others to the shell.
    if backup and (keys := sorted(missing & find_placeholders(backup.ssh_key))):
        raise RefusedError(
            f"backup needs a key of ssh: give it with 'flotilla secret set {name} <FILE'" for name in keys
        )
    if answers := {name: value for name in lacking if (value := ask(name))}:
        return read_backup_settings(replace(sources, variables={**sources.variables, **answers}), secrets, lambda _: "")
    hints = (
        f"backup needs the variable {name}: set it in the environment, or with 'flotilla secret set {name}'"
        for name in lacking
    )
    if errors := [*report.errors, *hints]:
        raise RefusedError(errors)
    return backup
