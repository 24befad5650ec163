# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Reads the key ``build`` of compose services."""

from __future__ import annotations

import os
import re
from dataclasses import replace

from ..messages.image_names import format_build_tag
from ..spec.deployment import Build
from . import context, options
from .install import ComposeError
from .keys import BUILD_IGNORED, BUILD_OPTIONS, BUILD_REFUSED
from .limits import read_file
from .report import Model, Project, Report

_REMOTE = re.compile(r"[\w+-]+://|git@")


def read_all(project: Project, report: Report) -> dict[str, Build]:
    """Return the build of each service that has one, or that names the image of one that has."""
    services, found = project.model["services"], dict[str, Build]()
    by_image: dict[str, Build] = {}
    by_sources: dict[str, Build] = {}
    for name in (name for name in services if services[name].get("build")):
        build = read(name, project, report)
        image, digest = build.image.removesuffix(":latest"), project.digests.get(name, "")
        if digest and not services[name].get("image"):
            # what is made of the same, and has no name of its own, is one image
            build = by_sources.setdefault(digest, build)
        first = by_image.setdefault(image, build)
        # two different builds cannot have one name
        found[name] = (
            first if first.name == build.name else replace(build, image=project.named(name), may_be_published=False)
        )
    named = {name: str(one.get("image")).removesuffix(":latest") for name, one in services.items()}
    return found | {name: by_image[image] for name, image in named.items() if image in by_image and name not in found}


def read(name: str, project: Project, report: Report) -> Build:
    """Return how a service's image is built. If a published image may replace it, its errors are only in the result."""
    service, path, own = project.model["services"][name], f"services.{name}.build", Report(report.source)
    given, always = service["build"], service.get("pull_policy") == "build"
    folders, context_options = _read_contexts(given, path, project, own)
    build = Build(
        name="",
        src=project.path(given.get("context") or "."),
        dockerfile=given.get("dockerfile") or "Dockerfile",
        inline=given.get("dockerfile_inline") or "",
        options=[*_list_options(service), *context_options],
        image=service.get("image") or project.named(name),
        may_be_published=bool(service.get("image")) and not always,
        always=always,
        contexts=folders,
        secrets=_read_secrets(given, project, own),
    )
    _judge(given, build, path, own)
    try:
        if not own.errors and name not in project.digests:
            project.digests[name] = context.hash_sources(build)
    except OSError as error:
        own.refuse(path, f"{error.filename}: {error.strerror}")
    if not build.may_be_published:
        report.errors += own.errors
    tag = format_build_tag(build.image, project.digests.get(name, "unknown"), project.model["name"])
    return replace(build, name=tag, errors=own.errors, warnings=own.warnings)


def _judge(given: Model, build: Build, path: str, report: Report) -> None:
    for key in (key for key, value in given.items() if value and value not in ("false", "default")):
        if key in BUILD_REFUSED:
            report.refuse(f"{path}.{key}", f"unsupported in a cluster: {BUILD_REFUSED[key].replace('`', '')}")
        elif key in BUILD_IGNORED:
            report.warn(f"{path}.{key}", f"has no effect, as {BUILD_IGNORED[key]}")
    folder, dockerfile = given.get("context") or ".", os.path.join(build.src, build.dockerfile)
    if _REMOTE.match(folder):
        report.refuse(f"{path}.context", f"remote context {folder} is unsupported: clone it, and use the local path")
    elif not build.inline and os.path.isdir(build.src) and not os.path.isfile(dockerfile):
        report.refuse(path, f"{folder} has no {build.dockerfile}: create it, or correct context or dockerfile")


def _list_options(service: Model) -> list[str]:
    """Return the options of ``docker build`` that name no file."""
    given = dict(service["build"])
    # an argument without a value keeps the Dockerfile's default
    given["args"] = {key: value for key, value in (given.get("args") or {}).items() if value is not None}
    # of several platforms "docker compose up" builds that of the machine
    platforms = given.get("platforms") or []
    given["platforms"] = service.get("platform") or (platforms if len(platforms) == 1 else [])
    return [
        word
        for key, option in BUILD_OPTIONS.items()
        if given.get(key)
        for word in ([option] if given[key] is True else options.words(option, given[key]))
    ]


def _read_contexts(given: Model, path: str, project: Project, report: Report) -> tuple[dict[str, str], list[str]]:
    """Return the further contexts that are folders, by name, and options for those that the builder fetches itself."""
    folders, words = {}, []
    for name, value in (given.get("additional_contexts") or {}).items():
        if value.startswith(("service:", "oci-layout:")):
            hint = "make it a stage of this Dockerfile, or push it and write docker-image://NAME"
            report.refuse(f"{path}.additional_contexts", f"{value} is unsupported in a cluster: {hint}")
        elif _REMOTE.match(value):
            words.append(f"--build-context={name}={value}")
        else:
            folders[name] = project.path(value)
    return folders, words


def _read_secrets(given: Model, project: Project, report: Report) -> dict[str, str]:
    secrets = {}
    for entry in given.get("secrets") or ():
        source = entry["source"]
        definition, name = project.model["secrets"][source], entry.get("target") or source
        if path := definition.get("file"):
            try:
                secrets[name] = read_file(project.path(path)).decode("utf-8", "surrogateescape")
            except ComposeError as error:
                report.refuse(f"secrets.{source}", str(error))
            except OSError as error:
                report.refuse(f"secrets.{source}", f"{path}: {error.strerror}")
        elif definition.get("environment") in project.variables:
            secrets[name] = project.variables[definition["environment"]]
        else:
            report.refuse(f"secrets.{source}", "it has no value: give it a file, or set its environment variable")
    return secrets
