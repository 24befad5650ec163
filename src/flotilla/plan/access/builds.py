# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a deployer's build may have: options, and the images and frontend that its Dockerfile names."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from ...client.stream_calls import BuildImage
from ...common.image_names import find_builder
from ..errors import DeniedError
from .names import PLAIN
from .needs import Need, is_private_image

_FREE_OPTIONS = (
    *("--add-host", "--label", "--no-cache", "--no-cache-filter", "--platform", "--pull", "--shm-size", "--target"),
    "--ulimit",
)
_REFERENCE = re.compile(r"[\w][\w.:/@-]*")
_FRONTEND = re.compile(r"(docker\.io/)?docker/dockerfile(:[0-9.]+|:latest)?(@sha256:[0-9a-f]{64})?")
_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)(?::?-([\w.:/@-]*))?\})")
_FLAGS = re.compile(r"(?:\s*--\S+)*")


def _judge_image(name: str, place: str) -> Iterator[Need]:
    if not _REFERENCE.fullmatch(name) or is_private_image(name):
        yield Need(f"image={name}" if _REFERENCE.fullmatch(name) else "image", place)


def _judge_option(option: str) -> Iterator[Need]:
    name, _equals, value = option.partition("=")
    if name == "--network":
        yield from [Need("build.network", "build: network")] * (value not in ("default", "none"))
    elif name == "--build-arg" and "=" in value:  # without a value it would take that of the machine
        is_of_builder = value.startswith("BUILDKIT_") and not value.startswith("BUILDKIT_INLINE_CACHE=")
        yield from [Need("build.syntax", f"build: args.{value.partition('=')[0]}")] * is_of_builder
    elif name == "--build-context" and (match := re.fullmatch(r"[^=]+=docker-image://(.*)", value)):
        yield from _judge_image(match[1], "build: additional_contexts")
    elif name not in _FREE_OPTIONS:
        raise DeniedError(f"Nothing was changed. Only an administrator may build with {option[:80]}: remove that")


def list_build_needs(call: BuildImage, application: str) -> Iterator[Need]:
    """Yield the grants that a build for an application needs. Raises DeniedError if none would do."""
    if find_builder(call.tag) != application or not _REFERENCE.fullmatch(call.tag):
        raise DeniedError(f"Nothing was changed. {call.tag[:200]!r} is no tag of a build of {application}")
    # they become parts of options, between commas and equals signs
    names = (*(one for one in call.secrets if not PLAIN.fullmatch(one)), *(n for n in call.contexts if "=" in n))
    if names:
        raise DeniedError(f"Nothing was changed. {names[0][:80]!r} is no name of a build's secret or context")
    for option in call.options:
        yield from _judge_option(option)


def _list_instructions(text: str) -> Iterator[tuple[str, str]]:
    """Yield the first word in capitals and the rest of each line that may be an instruction.

    A line that ends with a backslash counts with the next one and alone, as it does not go on in a here-document.
    """
    lines = [line for line in re.split(r"\r?\n", text) if line.strip() and not line.lstrip().startswith("#")]
    rest = ""
    for line in reversed(lines):
        begun = re.sub(r"\\[ \t]*$", "", line)
        rest = (begun + rest if begun != line else line)[:10_000]
        word, arguments = [*re.sub(r"(?i)^\s*ONBUILD\s", "", rest).split(None, 1), "", ""][:2]
        yield word.upper(), arguments


def _list_defaults(instructions: Sequence[tuple[str, str]]) -> dict[str, list[str]]:
    defaults: dict[str, list[str]] = {}
    for pair in (pair for word, rest in instructions if word in ("ARG", "ENV") for pair in rest.split()):
        name, equals, value = pair.partition("=")
        defaults.setdefault(name, []).extend([value.strip("\"'")] * bool(equals))
    return defaults


def _expand(text: str, values: Mapping[str, Sequence[str]], depth: int = 4) -> Iterator[str]:
    """Yield each text that this one may become. What cannot be told keeps its dollar sign."""
    if not (match := _VARIABLE.search(text)) or not depth:
        yield text
        return
    known = values.get(match[1] or match[2], ())
    for value in dict.fromkeys(
        [*known[:8], *([match[3] or ""] if match[3] or not known else ()), *"$" * (len(known) > 8)]
    ):
        yield from _expand(text[: match.start()] + value + text[match.end() :], values, depth - 1)


def list_dockerfile_needs(text: str, options: Sequence[str]) -> Iterator[Need]:
    """Yield the grants that a Dockerfile needs, which is built with these options of ``docker build``."""
    text = text.removeprefix("\ufeff")
    for name, value in re.findall(r"(?im)^\s*(?:#|//)\s*(syntax|escape)\s*=\s*(\S*)", text):
        if not (_FRONTEND.fullmatch(value) if name.lower() == "syntax" else value == "\\"):
            yield Need("build.syntax", f"Dockerfile: {name}={value[:80]}")
    if text.lstrip().startswith("{"):  # BuildKit takes a frontend from JSON too
        yield Need("build.syntax", "Dockerfile")
    instructions = list(_list_instructions(text))
    given = (one.removeprefix("--build-arg=").partition("=") for one in options if one.startswith("--build-arg="))
    values = _list_defaults(instructions) | {name: [value] for name, _equals, value in given}
    for word, rest in (one for one in instructions if one[0] in ("FROM", "COPY", "ADD", "RUN")):
        flags = re.sub(r"[\"'\\]", "", ((match := _FLAGS.match(rest)) and match[0]) or "")
        if re.search(r"--(network=(?!none|default)|security|device)", flags):
            yield Need("build.network", f"Dockerfile: {word} {flags.strip()[:80]}")
        if any(".." in one for one in _expand(flags, values)):  # a cache's id is part of a path
            yield Need("build.syntax", f"Dockerfile: {word} {flags.strip()[:80]}")
        names = [one for one in re.findall(r"(?i)from=([^\s,]*)", flags) if not re.fullmatch("[0-9]{1,2}", one)]
        words = rest[len(match[0]) if match else 0 :].split()
        names += words[:1] if word == "FROM" and words[1:2] != ["import"] else []  # Python, in a here-document
        for name in (one for given in names for one in _expand(given.strip("\"'"), values)):
            # engines need three digits of an id, and "db" is a usual name of a stage
            yield from _judge_image(name, f"Dockerfile: {word}") if len(name) > 2 else ()
