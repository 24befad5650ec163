# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Images that are made of folders beside compose files."""

from __future__ import annotations

import os
import re
import typing as t

from ..common.releases import image_label
from ..spec.deployment import Build
from . import options
from .context import INLINE, Context
from .report import Project, Report

_OPTIONS = {
    "args": "--build-arg",
    "extra_hosts": "--add-host",
    "labels": "--label",
    "network": "--network",
    "shm_size": "--shm-size",
    "target": "--target",
    "ulimits": "--ulimit",
}


def read(name: str, project: Project, report: Report) -> Build | None:
    """Return how a service's image is built; None if it has no ``build``, or the report has got an error."""
    service = project.model["services"][name]
    build: t.Mapping[str, t.Any] = service.get("build") or {}
    if not build:
        return None
    path, folder = f"services.{name}.build", str(build.get("context") or ".")
    if re.match(r"[\w+]+://|git@", folder):
        report.refuse(f"{path}.context", f"remote context {folder} is unsupported: clone it, and use the local path")
        return None
    inline = str(build.get("dockerfile_inline") or "")
    context = Context(project.path(folder), INLINE if inline else build.get("dockerfile") or "Dockerfile", inline)
    if (
        not inline
        and os.path.isdir(context.folder)
        and not os.path.isfile(os.path.join(context.folder, context.dockerfile))
    ):
        report.refuse(path, f"{folder} has no {context.dockerfile}: create it, or correct context or dockerfile")
        return None
    words = [word for key, option in _OPTIONS.items() if build.get(key) for word in options.words(option, build[key])]
    try:
        digest = project.digests[name] = project.digests.get(name) or context.digest(*words)
    except OSError as error:
        report.refuse(path, f"{error.filename}: {error.strerror}")
        return None
    base = re.sub(r"[:@][^/]*$", "", service.get("image") or project.named(name))
    image = f"{base}:{digest}"
    return Build(image, image_label(project.model["name"], image), context.folder, context.dockerfile, inline, words)
