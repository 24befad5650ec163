# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a deployer's build may have: options, and the images and frontend that its Dockerfile names."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from ...messages.image_names import find_builder
from ...messages.stream_calls import BuildImage
from ..errors import DeniedError
from .names import PLAIN
from .needs import Need, is_private_image

_FREE_OPTION = re.compile(
    r"--(no-cache|pull)|--(add-host|label|no-cache-filter|platform|shm-size|target|ulimit)=.*", re.DOTALL
)
_REFERENCE = re.compile(r"[\w][\w.:/@-]*")
_FRONTEND = re.compile(r"(docker\.io/)?docker/dockerfile(:[0-9.]+|:latest)?(@sha256:[0-9a-f]{64})?")
_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)(?::?-([\w.:/@-]*))?\})")
_FLAGS = re.compile(r"(?:\s*--\S+)*")
_IMAGE_CONTEXT = re.compile(r"--build-context=[^=]+=docker-image://(.*)")
_READING = ("FROM", "COPY", "ADD", "RUN")
_INSTRUCTION_MAX = 50_000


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
    elif match := _IMAGE_CONTEXT.fullmatch(option):
        yield from _judge_image(match[1], "build: additional_contexts")
    elif not _FREE_OPTION.fullmatch(option):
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
    """Yield the first word in capitals and the rest of each line that may be an instruction. Raises DeniedError.

    A line that ends with a backslash counts with the next one and alone, as it does not go on in a here-document.
    """
    lines = [line for line in re.split(r"\r?\n", text) if line.strip() and not line.lstrip().startswith("#")]
    rest = ""
    for line in reversed(lines):
        is_continued = line.rstrip(" \t").endswith("\\")
        rest = line.rstrip(" \t")[:-1] + rest if is_continued else line
        if len(rest) > _INSTRUCTION_MAX:
            raise DeniedError(f"the Dockerfile has an instruction of more than {_INSTRUCTION_MAX} characters: split it")
        word, arguments = [*re.sub(r"(?i)^\s*ONBUILD\s", "", rest).split(None, 1), "", ""][:2]
        yield word.upper(), arguments


def _list_values(instructions: Sequence[tuple[str, str]], options: Sequence[str]) -> dict[str, list[str]]:
    """Map each build argument to all values that it may have."""
    pairs = [pair for word, rest in instructions if word == "ARG" for pair in rest.split()]
    pairs += [one.removeprefix("--build-arg=") for one in options if one.startswith("--build-arg=")]
    values: dict[str, list[str]] = {}
    for name, equals, value in (pair.partition("=") for pair in pairs):
        values.setdefault(name, []).extend([value.strip("\"'")] * bool(equals))
    return values


def _expand(text: str, values: Mapping[str, Sequence[str]], depth: int = 4) -> Iterator[str]:
    """Yield each text that this one may become. What cannot be told keeps its dollar sign."""
    match = _VARIABLE.search(text)
    if not match or not depth or len(known := values.get(match[1] or match[2], ())) > 8:
        yield text
        return
    for value in dict.fromkeys([*known, *[match[3] or ""] * bool(match[3] or not known)]):
        yield from _expand(text[: match.start()] + value + text[match.end() :], values, depth - 1)


def _is_stage(name: str, text: str) -> bool:
    """Return whether a name that looks like an id is that of a stage."""
    return bool(re.fullmatch("[0-9a-f]+", name)) and _is_declared(name, text)


def _is_declared(name: str, text: str) -> bool:
    """Return whether a name is that of a stage, which the Dockerfile declares before any use and here-document."""
    if not re.fullmatch(r"[\w.-]+", name):
        return False
    lines = re.sub(r"(?m)^[ \t]*(#.*)?\r?\n", "", text.partition("<<")[0])
    before, found, after = re.sub(r"\\[ \t]*\r?\n", "", lines).partition(name)
    return bool(found and re.search(r"(?im)^FROM [^\n]* AS +\Z", before) and not after[:1].strip())


def _split_flags(rest: str) -> tuple[str, list[str]]:
    """Return the flags of an instruction without their quotes, and its other words."""
    given = match[0] if (match := _FLAGS.match(rest)) else ""
    return re.sub(r"[\"'\\]", "", given), rest[len(given) :].split()


def _list_images(word: str, rest: str, values: Mapping[str, Sequence[str]], text: str) -> list[str]:
    """Return the names of the images that an instruction may use."""
    flags, words = _split_flags(rest)
    # a variable there may also be one of the base image
    names = [name for name in re.findall(r"(?i)from=([^\s,]*)", flags) if not _is_stage(name, text)]
    # a here-document may have Python or SQL
    if word == "FROM" and words and words[1:2] != ["import"] and not re.fullmatch(r"[\w.]*[(),;][^$]*", words[0]):
        names += () if _is_stage(words[0], text) else _expand(words[0].strip("\"'"), values)
    return names


def _judge_instruction(word: str, rest: str, values: Mapping[str, Sequence[str]], text: str) -> Iterator[Need]:
    flags = _split_flags(rest)[0]
    place = f"Dockerfile: {word} {flags.strip()[:80]}".strip()
    if re.search(r"--(network=(?!none|default)|security|device)", flags):
        yield Need("build.network", place)
    if any(".." in one for one in _expand(flags, values)):  # a cache's id is part of a path
        yield Need("build.syntax", place)
    # engines need three digits of an id, and stages have numbers
    names = (name for name in _list_images(word, rest, values, text) if not re.fullmatch(r"\w{0,2}", name))
    yield from (need for name in names for need in _judge_image(name, place))


def list_base_images(text: str, options: Sequence[str]) -> list[str]:
    """Return the names of all images that a build may read. Raises DeniedError."""
    text = text.removeprefix("\ufeff")
    instructions = list(_list_instructions(text))
    values = _list_values(instructions, options)
    names = {name for word, rest in instructions if word in _READING for name in _list_images(word, rest, values, text)}
    contexts = (match[1] for option in options if (match := _IMAGE_CONTEXT.fullmatch(option)))
    return sorted({*contexts, *(name for name in names if not _is_declared(name, text))})


def list_dockerfile_needs(text: str, options: Sequence[str]) -> Iterator[Need]:
    """Yield the grants that a Dockerfile needs, which is built with these options. Raises DeniedError."""
    text = text.removeprefix("\ufeff")
    for name, value in re.findall(r"(?im)^[^\S\n]*(?:#|//)\s*(syntax|escape)\s*=\s*(\S*)", text):
        if not (_FRONTEND.fullmatch(value) if name.lower() == "syntax" else value == "\\"):
            yield Need("build.syntax", f"Dockerfile: {name}={value[:80]}")
    if re.match(r"\s*(#!.*\s*)?\{", text):  # BuildKit takes a frontend from JSON too
        yield Need("build.syntax", "Dockerfile")
    instructions = list(_list_instructions(text))
    values = _list_values(instructions, options)
    for word, rest in (one for one in instructions if one[0] in _READING):
        yield from _judge_instruction(word, rest, values, text)
