# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Stores the files and secrets that lie beside a Quadlet in the cluster, and makes the Quadlet name them there."""

from __future__ import annotations

import base64
import os
import re
from collections.abc import Sequence

from ...client.api import Client
from ...common.unit.name import is_quadlet, is_template, prefix_of
from ...common.unit.option import UnitOption
from ...common.unit.quadlet import (
    expand_specifiers,
    local_files,
    secret_source,
    values_of,
    with_files,
    with_secret_source,
    with_secrets,
)
from ...common.unit.records import FILE_MAX, FILES
from ...common.unit.resources import kube_marks
from ...messages.errors import CtlError

SECRETS = "secrets"
"""The folder beside a Quadlet, and the group of the cluster's files, in which a secret is looked for by its name."""


def upload(client: Client, name: str, folder: str, options: Sequence[UnitOption]) -> list[UnitOption]:
    """The options of a unit with the cluster's paths in place of files in ``folder``; the cluster gets those.

    In a template, what depends on the instance stays as it is. Raises CtlError for a file that cannot be read.
    """
    if not is_quadlet(name):
        return list(options)

    def expanded(text: str) -> str:
        """The text with its specifiers replaced; "" when only an instance can tell what they mean."""
        return "" if is_template(name) and re.search("%[iInN]", text) else expand_specifiers(text, name, options)

    def secret(value: str) -> str:
        source = expanded(secret_source(value))
        path = _secret_path(client, name, folder, source) if source and "/" not in source else ""
        return with_secret_source(value, path, source) if path else value

    paths: dict[str, str] = {}
    marks: list[UnitOption] = []
    labels: set[str] = set()
    for file in filter(expanded, local_files(options)):
        content = _read(name, os.path.join(folder, expanded(file)))
        # a file replaces the unused versions of its name, so two of one command must not have the same
        label = os.path.basename(file)
        label = os.path.normpath(expanded(file)) if "%" in file or label in labels else label
        labels.add(label)
        paths[file] = _store(client, name, label, content)
        if file in values_of(options, "Kube", "Yaml"):
            marks += kube_marks(content.decode("utf-8", "replace"))
    return [*with_secrets(with_files(options, paths), secret), *marks]


def _secret_path(client: Client, unit: str, folder: str, secret: str) -> str:
    """The path on machines of a secret that lies beside the Quadlet or that the cluster has; else ""."""
    file = os.path.join(folder, SECRETS, secret)
    if os.path.lexists(file):
        return _store(client, unit, f"{SECRETS}/{secret}", _read(unit, file))
    return f"{FILES}/{SECRETS}/{secret}" if f"{SECRETS}/{secret}" in client.files() else ""


def _read(unit: str, path: str) -> bytes:
    try:
        with open(path, "rb") as opened:
            return opened.read(FILE_MAX + 1)
    except OSError as exc:
        told = f"Error creating units: {unit} needs {path}: {exc.strerror}"
        raise CtlError(f"{told}. Single files come along; name others by a path that machines have") from None


def _store(client: Client, unit: str, label: str, content: bytes) -> str:
    """Store a version of a unit's file, under a name that the cluster allows; returns its path on machines."""
    name = re.sub(r"^(?=[^A-Za-z0-9])", "file", re.sub(r"[^A-Za-z0-9_.-]", "_", label))
    file = {"name": f"{prefix_of(unit)}/{name}", "content": base64.b64encode(content).decode(), "mode": "0444"}
    return f"{FILES}/{client.put_file({**file, 'versioned': True})['name']}"
