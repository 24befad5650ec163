# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Quadlets: files of which podman's generator makes services, and how they name each other.

A machine gets a Quadlet with the parts that it names, as one list of options: those of ``data.volume`` stand in
sections such as ``[data.volume:Volume]``. The same file is ``flotilla/unit/quadlet.py`` on the hosts, so it uses
the standard library only.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import lru_cache

from .file import SECTION, serialize
from .name import QUADLET_TYPES, instance_of, is_instance, is_part, is_quadlet, is_template, prefix_of, template_of
from .option import UnitOption
from .records import FILES

Options = tuple[UnitOption, ...]

MARKS = "X-Flotilla"
"""The section of what fleet records about a unit; systemd and podman ignore it."""
_IMPLIED = UnitOption(MARKS, "Implied", "true")
"""In a Quadlet that comes with a unit which does not name its file, but what podman makes of it."""

_NAME = rf"[\w:.@%\\-]+\.(?:{'|'.join(QUADLET_TYPES)})"
_VALUES = {
    **dict.fromkeys(("Image", "Network", "Pod", "Volume"), re.compile(rf"^({_NAME})(?=:|$)")),
    "Mount": re.compile(rf"(?:^|(?<=,))(?:source|src)=({_NAME})(?=,|$)"),
}
"""How the keys of podman's sections name other Quadlets."""
_WORD = re.compile(rf"(?<!\S)({_NAME})(?!\S)")
_DEPENDENCIES = (
    *("After", "Before", "BindsTo", "Conflicts", "OnFailure", "OnSuccess", "PartOf", "PropagatesReloadTo"),
    *("PropagatesStopTo", "ReloadPropagatedFrom", "Requires", "Requisite", "StopPropagatedFrom", "Upholds", "Wants"),
    *("RequiredBy", "UpheldBy", "WantedBy"),
)
_OF_PART = re.compile(rf"({_NAME}):(.+)")
"""A section of another Quadlet."""
_NAMES = ("ContainerName", "PodName", "ServiceName")
"""What the services of others depend on in a Quadlet that runs by itself."""


def _heading(name: str) -> str:
    """The section that makes a file what its name says: ``Volume`` of ``data.volume``."""
    return name.rpartition(".")[2].capitalize()


def service_of(name: str, options: Iterable[UnitOption] = ()) -> str:
    """The systemd unit of a unit: podman makes ``web.service`` of ``web.container``; any other is its own."""
    if not is_quadlet(name):
        return name
    stem, _dot, kind = name.rpartition(".")
    named = [option.value for option in options if option.name == "ServiceName" and option.section == _heading(name)]
    if named and named[-1]:
        return f"{named[-1]}.service"
    return f"{stem}.service" if kind in ("container", "kube") else f"{stem}-{kind}.service"


def values_of(options: Iterable[UnitOption], section: str, key: str) -> list[str]:
    """The values of a key in their order, with continued lines joined. An empty one clears those before it."""
    values: list[str] = []
    for option in options:
        if option.name == key and option.section == section:
            values = [*values, option.value.replace("\\\n", " ").strip()] if option.value else []
    return values


def expand_specifiers(text: str, name: str, options: Iterable[UnitOption] = ()) -> str:
    """``text`` with the specifiers replaced that systemd takes from the name of the unit's service.

    These are ``%n %N %p %P %i %I %j %J`` of systemd.unit(5); any other stays, and so does ``%%``.
    """
    if "%" not in text:
        return text
    service = service_of(name, options)
    prefix, instance = prefix_of(service), instance_of(service)
    values = {"p": prefix, "i": instance, "j": prefix.rpartition("-")[2]}
    values.update({key.upper(): value.replace("-", "/") for key, value in values.items()})
    values.update(n=service, N=service.rpartition(".")[0])
    return re.sub(r"%(.)", lambda match: values.get(match[1], match[0]), text)


def podman_name(name: str, options: Iterable[UnitOption]) -> str:
    """What podman calls the container, pod, volume or network that it makes of a Quadlet."""
    options, section = tuple(options), _heading(name)
    if named := values_of(options, section, f"{section}Name"):
        return expand_specifiers(named[-1], name, options)
    file = service_of(name, options) if section == "Container" else _file_name(name)
    return f"systemd-{file.rpartition('.')[0].replace('@', '_')}"


def pod_of(name: str, options: Iterable[UnitOption]) -> str:
    """The pod that a container is in, which ends with the last of its containers; "": none."""
    if not name.endswith(".container"):
        return ""
    pods = [option.value for option in options if (option.section, option.name) == ("Container", "Pod")]
    return meant(name, pods[-1]) if pods else ""


_RESTART = """\
if [ -n "$(systemctl show --property=BindsTo --value -- "$1")" ]; then
    systemctl stop -- "$1" && exec systemctl start -- "$1"
fi
exec systemctl restart -- "$1"
"""


def restart_command(name: str, service: str) -> list[str]:
    """Words that restart a unit, which systemd calls ``service``.

    What podman makes of a container binds it to its pod. That ends with its last container, and systemd would give up a
    restart.
    """
    if name.endswith(".container"):
        return ["sh", "-c", _RESTART, "sh", service]
    return ["systemctl", "restart", "--", service]


def quadlet_options(name: str, options: Iterable[UnitOption]) -> list[UnitOption]:
    """The options of a unit file; a part or a pod may have none, which fleet would take for no content."""
    may_be_empty = is_part(name) or name.endswith(".pod")
    return list(options) or ([UnitOption("Unit", "Description", name)] if may_be_empty else [])


# -- files that lie beside a Quadlet ---------------------------------------------

_RELATIVE = re.compile(r"^([^/%].*|%[nNpPiIjJ].*)", re.DOTALL)
_PATHS = {
    **dict.fromkeys(("ConfigMap", "EnvironmentFile", "Yaml"), _RELATIVE),
    "Mount": re.compile(r"(?:^|,)(?:source|src)=(\.[^,]*)"),
    "Volume": re.compile(r"^(\.[^:]*)"),
}
"""How keys name a file beside the Quadlet. Specifiers of directories, such as ``%h``, begin absolute paths."""


def _local_file(option: UnitOption) -> re.Match[str] | None:
    """Its first group is the path of a file beside the Quadlet that the option names."""
    pattern = _PATHS.get(option.name) if option.section in ("Container", "Kube", "Pod") else None
    return pattern.search(option.value) if pattern else None


def local_files(options: Iterable[UnitOption]) -> tuple[str, ...]:
    """Paths in a Quadlet that begin where it lies, which no other machine has; specifiers are not expanded."""
    return tuple(dict.fromkeys(match[1] for match in map(_local_file, options) if match))


def with_files(options: Iterable[UnitOption], paths: Mapping[str, str]) -> list[UnitOption]:
    """The options with other paths in place of those local ones that ``paths`` has."""

    def rewritten(option: UnitOption) -> UnitOption:
        match = _local_file(option)
        if match is None or match[1] not in paths:
            return option
        return option._replace(value=option.value[: match.start(1)] + paths[match[1]] + option.value[match.end(1) :])

    return [rewritten(option) for option in options]


# -- secrets ---------------------------------------------------------------------


def secret_source(value: str) -> str:
    """The name of the secret in a value of ``Secret=``, such as ``pw,type=env`` or ``source=pw,type=env``."""
    fields = value.split(",")
    return next((field[len("source=") :] for field in fields if field.startswith("source=")), fields[0])


def with_secret_source(value: str, source: str, target: str) -> str:
    """The value of ``Secret=`` with another source. ``target`` is its name in the container, unless it has one."""
    old = secret_source(value)
    fields = [field for field in value.split(",") if field not in (old, f"source={old}")]
    has_target = any(field.startswith("target=") for field in fields)
    return ",".join([source, *fields, *([] if has_target else [f"target={target}"])])


def with_secrets(options: Iterable[UnitOption], change: Callable[[str], str]) -> list[UnitOption]:
    """The options with each secret of a container's ``Secret=`` as ``change`` returns it."""
    return [
        option._replace(value=re.sub(r"[^\s\\]+", lambda match: change(match[0]), option.value))
        if (option.section, option.name) == ("Container", "Secret")
        else option
        for option in options
    ]


def _with_podman_secrets(name: str, options: Iterable[UnitOption]) -> list[UnitOption]:
    """The options with a secret of podman for each ``Secret=`` that names one of the cluster's files.

    It exists while the service runs, and has a name of its own, so that no secret of the machine is replaced. Its
    driver reads the file, which is in memory; podman's default driver would keep a copy on the disk.
    """
    commands: list[UnitOption] = []

    def change(value: str) -> str:
        path = secret_source(value)
        if not re.fullmatch(rf"{FILES}/[\w.-]+/[\w.@-]+", path):  # it becomes part of a command
            return value
        secret = "fleet-" + hashlib.sha256(f"{name} {path}".encode()).hexdigest()[:24]
        driver = f'--driver=shell "--driver-opts=lookup=cat {path},store=cat >/dev/null,list=true,delete=true"'
        commands.append(
            UnitOption("Service", "ExecStartPre", f"podman secret create --replace {driver} {secret} {path}")
        )
        commands.append(UnitOption("Service", "ExecStopPost", f"-podman secret rm {secret}"))  # it may not be there
        return with_secret_source(value, secret, path.rpartition("/")[2].partition("@")[0])

    changed = with_secrets(options, change)
    return [*changed, *commands]


# -- what names what -----------------------------------------------------------


def _pattern(option: UnitOption) -> re.Pattern[str] | None:
    """How the option names other Quadlets, None: not at all."""
    if option.section in ("Unit", "Install"):
        return _WORD if option.name in _DEPENDENCIES else None
    return None if option.section.startswith("X-") else _VALUES.get(option.name)


def meant(name: str, word: str) -> str:
    """The Quadlet that the unit ``name`` means: an instance that names a template means the instance of its own."""
    word = expand_specifiers(word, name)
    return word.replace("@.", f"@{instance_of(name)}.") if is_instance(name) and is_template(word) else word


def references(name: str, options: Iterable[UnitOption]) -> tuple[str, ...]:
    """The Quadlets that a Quadlet names, in their order."""
    return _references(name, tuple(options))


@lru_cache(4096)  # each plan of fleet's engine asks for those of all units
def _references(name: str, options: Options) -> tuple[str, ...]:
    pairs = ((option, _pattern(option)) for option in options)
    words = (word for option, pattern in pairs if pattern for word in pattern.findall(option.value))
    return tuple(dict.fromkeys(meant(name, word) for word in words))


def triggered(name: str, options: Iterable[UnitOption]) -> str:
    """What a timer, path or socket starts; "" for other units."""
    stem, _dot, kind = name.rpartition(".")
    if kind not in ("path", "socket", "timer"):
        return ""
    named = [one.value for one in options if one.section == kind.capitalize() and one.name in ("Unit", "Service")]
    return meant(name, named[-1]) if named else f"{stem}.service"


def dependencies(name: str, options: Iterable[UnitOption]) -> set[str]:
    """The units that a unit has an order with, needs or starts, as its file calls them."""
    options = tuple(options)
    values = [triggered(name, options), *(option.value for option in options if _pattern(option) is _WORD)]
    return {meant(name, word) for value in values for word in value.split()}


def implied_by(name: str, options: Iterable[UnitOption]) -> list[str]:
    """The Quadlets that :func:`with_parts` was given as ``implied``, and has added."""
    files = (option.section.rpartition(":")[0] for option in options if option[1:] == _IMPLIED[1:])
    return [file for file in files if file != name and re.fullmatch(_NAME, file)]


def own_options(name: str, options: Options) -> Options:
    """Without those of other Quadlets that :func:`with_parts` has added."""
    return (
        tuple(option for option in options if not _OF_PART.fullmatch(option.section)) if is_quadlet(name) else options
    )


def with_parts(
    name: str, options: Options, content_of: Callable[[str], Options | None], implied: Iterable[str] = ()
) -> tuple[Options, tuple[str, ...]]:
    """All that podman's generator has to know to make the services of a Quadlet, and the names that nobody knows.

    :param content_of: the options of a Quadlet, None: there is none
    :param implied: Quadlets that it needs besides those whose files it names
    """
    bundle, unknown, seen = list(options), [], {name}
    named = references(name, options)
    implied = [other for other in implied if other not in named]
    waiting = [*named, *implied]
    while waiting:
        other = waiting.pop(0)
        if other in seen:
            continue
        seen.add(other)
        content = content_of(other)
        if content is None:
            content = content_of(template_of(other))
        if content is None:
            unknown.append(other)
            continue
        if is_part(other):
            waiting += references(other, content)
        bundle += _as_part(other, (*content, _IMPLIED) if other in implied else content)
    return tuple(bundle), tuple(unknown)


def _as_part(name: str, options: Options) -> Iterator[UnitOption]:
    for section, key, value in options:
        if section != SECTION and (is_part(name) or key in _NAMES or key == _IMPLIED.name):
            text = value.replace("%i", instance_of(name)) if is_part(name) and is_instance(name) else value
            yield UnitOption(f"{name}:{section}", key, text)


# -- what the generator reads --------------------------------------------------


def _file_name(name: str) -> str:
    """podman 5.4 cannot start volumes of templates; newer ones call the volume of ``data@1.volume`` data-1."""
    return name.replace("@", "-") if is_part(name) else name


def contents_of(name: str, options: Iterable[UnitOption]) -> dict[str, list[UnitOption]]:
    """Split what :func:`with_parts` has joined into the options of each Quadlet, by its name."""
    contents: dict[str, list[UnitOption]] = {name: []}
    for section, key, value in options:
        match = _OF_PART.fullmatch(section)  # the name becomes that of a file
        file, own = match.groups() if match else (name, section)
        contents.setdefault(file, []).append(UnitOption(own, key, value))
    return contents


def sources(name: str, options: Options) -> dict[str, str]:
    """The files that podman's generator reads for a Quadlet, by name; ``options`` are those of :func:`with_parts`."""
    contents = contents_of(name, options)
    contents[name] = _with_podman_secrets(name, contents[name])
    for file, own in contents.items():
        own += _defaults(file, own)
    for file in implied_by(name, options):
        contents[name] += [UnitOption("Unit", "Requires", file), UnitOption("Unit", "After", file)]
    for file in list(contents):
        for other in references(file, contents[file]):
            contents.setdefault(other, [])
    return {_file_name(file): _source(file, contents) for file in contents}


def _defaults(name: str, options: list[UnitOption]) -> list[UnitOption]:
    """What a Quadlet needs on a machine to do what it says, and that on one host people would set up by hand."""
    if name.endswith(".build") and not any("BUILDAH_FORMAT" in option.value for option in options):
        return [UnitOption("Service", "Environment", "BUILDAH_FORMAT=docker")]  # the OCI format has no HEALTHCHECK
    if values_of(options, _heading(name), "AutoUpdate"):
        return [UnitOption("Unit", "Wants", "podman-auto-update.timer")]
    return []


def _source(name: str, contents: dict[str, list[UnitOption]]) -> str:
    text = serialize([_translated(name, option, contents) for option in contents[name]])
    if not any(option.section == _heading(name) for option in contents[name]):
        text += f"[{_heading(name)}]\n"
    # only its names count, and without an image it would be refused
    is_stub = name.endswith(".container") and not any(option.name in ("Image", "Rootfs") for option in contents[name])
    return f"{text}\n[Container]\nImage=localhost/none\n" if is_stub and name != next(iter(contents)) else text


def _translated(name: str, option: UnitOption, contents: dict[str, list[UnitOption]]) -> UnitOption:
    """podman 5.4 leaves names of Quadlets in dependencies as they are, and systemd ignores those in silence."""
    pattern = _pattern(option)
    if pattern is None:
        return option

    def write(match: re.Match[str]) -> str:
        other = meant(name, match[1])
        written = service_of(_file_name(other), contents[other]) if pattern is _WORD else _file_name(other)
        return match[0].replace(match[1], written)

    return option._replace(value=pattern.sub(write, option.value))


def services(output: str) -> dict[str, tuple[str, str]]:
    """The name and text of each service that ``quadlet -dryrun`` prints, by the file that it is made of.

    The line that names the file goes: the file is gone, and systemd would ask for a reload for ever.
    """
    made = {}
    parts = re.split(r"^---(\S+)---\n", output, flags=re.MULTILINE)
    for name, text in zip(parts[1::2], parts[2::2], strict=True):
        match = re.search(r"^SourcePath=.*/([^/\n]+)\n", text, re.MULTILINE)
        if match:
            made[match[1]] = (name, text.replace(match[0], ""))
    return made


_REFUSED = re.compile(r'^(?:\S+\[\d+\]: )?converting "([^"\n]+)": (.+?)(?: in /\S+)?$', re.MULTILINE)


def refusals(errors: str, files: Mapping[str, str]) -> list[str]:
    """What the generator has against a Quadlet and its parts, each with file and line as ``fleetctl cat`` shows them.

    :param errors: what it wrote to its standard error
    :param files: what it has read, see :func:`sources`
    """
    told = dict.fromkeys(_REFUSED.findall(errors))
    return [f"{file}{_line(why, files.get(file, ''))}: {why}" for file, why in told]


def _line(why: str, text: str) -> str:
    """The line whose key podman names, or else one of whose value it names a part."""
    words = set(re.findall(r"[^\s'\",:]+", why))
    pairs = (line.partition("=") for line in text.splitlines())
    lines = [(number, key, value) for number, (key, equals, value) in enumerate(pairs, 1) if equals]
    numbers = [number for number, key, _value in lines if key in words] or [
        number
        for number, key, value in lines
        if key != "Description" and words.intersection(re.split(r"[\s:,=]+", value))
    ]
    return f" line {numbers[0]}" if numbers else ""
