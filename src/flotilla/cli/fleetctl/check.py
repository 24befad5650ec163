# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What unit files of CoreOS's days need that a machine of this cluster does not have, and what to write instead.

The files are all that is looked at: no cluster is asked.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ...client.session import Session, err, out
from ...common.unit.file import SECTION, UnitFileError, check_requirements, numbered_options, requirements
from ...common.unit.name import ALL_TYPES, UnitNameError, validate_unit_name
from ...common.unit.option import UnitOption
from ...common.unit.written import UNIT_MAX, check_written, find_misspelling
from ...messages.errors import CtlError, UsageError

VARIABLE = "fleet_coreos_compat"


class Finding(NamedTuple):
    """Something that a unit needs. ``provided``: machines with fleet_coreos_compat have it."""

    line: int
    what: str
    instead: str
    provided: bool = False


class Rule(NamedTuple):
    """A pattern in the value of options whose names match."""

    names: str
    pattern: str
    what: str
    instead: str
    provided: bool = False


_EXEC = r"Exec\w+"
_ANY = r"Exec\w+|Environment|EnvironmentFile|WorkingDirectory"
_NEEDED = r"Requires|Requisite|BindsTo|BindTo"
_GAP = r"(?:\s|\\\n)+"
_WORD = r"""(?:"[^"]*"|'[^']*'|\S+)"""
_ETCDCTL = r"\betcdctl\b"
_LONG = "cidfile|detach|dns|entrypoint|env|expose|hostname|link|name|net|privileged|publish|rm|volumes?|volumes-from"

RULES = (
    Rule(
        _ANY,
        r"COREOS_(?:PRIVATE|PUBLIC)_IPV4",
        "{} in /etc/environment",
        "the address, or a variable from an EnvironmentFile= of yours",
        True,
    ),
    Rule(
        _EXEC,
        _ETCDCTL,
        "{} with the commands of etcd's v2 API",
        "'fleetctl announce' to tell where a container answers, and 'fleetctl follow' to follow that",
        True,
    ),
    Rule(_NEEDED, r"\betcd2?\.service", "{}, which only members of etcd have", "no such line", True),
    Rule(r"User|Group", r"^core$", "a user {}", "a user that your machines have", True),
    Rule(_ANY, r"/home/core\b", "{}", "a folder that your machines have", True),
    Rule(
        _EXEC,
        r"(?<![\w./-])(?:/usr)?(?:/s?bin/)?(?:curl|ifconfig|netstat|wget)(?= )",
        "{}, which a small Debian lacks",
        "the same, with its package in bootstrap_packages",
        True,
    ),
    Rule(_EXEC, r"/usr/bin/fleetctl", "{}", "/usr/local/bin/fleetctl", True),
    Rule(
        _EXEC,
        rf"\bdocker{_GAP}(?:run|create){_GAP}(?:-\S+(?:{_GAP}(?!-){_WORD})?{_GAP})*?(-(?:{_LONG}))(?=[\s=])",
        "a docker that takes {} with one dash",
        "two of them",
    ),
    Rule(_EXEC, r"\bdocker\s+tag\s+(?:-f|--force)\b", "{}, which docker no longer knows", "docker tag"),
    Rule(_EXEC, r"\bdocker\s+login\s[^;|&]*(?:-e|--email)\b", "{}, which docker no longer knows", "no address"),
    Rule(
        _ANY,
        r"(?:[\w.${}%/-]|:(?=//))*:(?:4001|2379)\b(?!:)",
        "etcd without encryption at {}",
        "'fleetctl follow' to get a file of what is announced, or a program that speaks etcd v3, with certificates",
    ),
    Rule(_ANY, r"172\.17\.42\.1\b", "docker's bridge at {}", "172.17.0.1, where it is now"),
    Rule(
        _EXEC,
        r"/opt/bin/[\w.-]+",
        "{}, which nobody has put there",
        "the path of a program that your playbooks install",
    ),
    Rule(
        _EXEC,
        r"(?:/usr/bin/)?\b(?:rkt|toolbox|locksmithctl|update_engine_client)(?= )",
        "{}, which was part of CoreOS",
        "docker for containers, reboot.yml for updates",
    ),
    Rule(
        _EXEC,
        r"(?<![\w./-])(?:/usr)?(?:/bin/)?(?:git|jq|nc|ncat|rsync|socat)(?= )",
        "{}, which a small Debian lacks",
        "the same, with its package in bootstrap_packages",
    ),
    Rule(_NEEDED, r"\bflanneld\.service", "{}, a network between containers", "published ports, and no such line"),
    Rule(
        _NEEDED,
        r"\b(?:docker-tcp\.socket|early-docker\.\w+|etcd-member\.service|locksmithd\.service|system-config\.target"
        r"|update-engine\.service|user-config\.target)",
        "{}, which was part of CoreOS",
        "no such line",
    ),
)
# etcdctl is told another way where etcd is, and does not look at this.
_MEMBERS = re.compile(r"(?<=\s)(?:-C|--?peers|--?endpoints?)[ =]\S+")


def _hits(options: Iterable[tuple[int, UnitOption]], rule: Rule) -> Iterator[Finding]:
    for line, option in options:
        if option.section == SECTION or not re.fullmatch(rule.names, option.name):
            continue
        value = option.value
        if "etcdctl" in value:
            value = _MEMBERS.sub(lambda match: " " * len(match[0]), value)
        while match := re.search(rule.pattern, value):
            group = match.lastindex or 0
            begin, end = match.span(group)
            yield Finding(
                line + value.count("\n", 0, begin), rule.what.format(match[group]), rule.instead, rule.provided
            )
            # the next one may need what stands before this one, such as "docker run"
            value = value[:begin] + re.sub(r"\S", "-", match[group]) + value[end:]


def _of_fleet(name: str, options: list[tuple[int, UnitOption]]) -> Iterator[Finding]:
    """What is wrong with the section X-Fleet."""
    plain = [option for _line, option in options]
    lines = {option.name: line for line, option in options if option.section == SECTION}
    try:
        check_requirements(plain)
    except UnitFileError as exc:
        yield Finding(min(lines.values(), default=1), f"what cannot be: {exc}", "what fits together")
    for line, option in options:
        if option.section != SECTION and find_misspelling(option):
            yield Finding(line, f"{option.name} in [{option.section}], which fleet ignores", f"[{SECTION}]")
    for key in requirements(name, plain).unknown:
        instead = "X-ConditionMachineOf" if key == "X-MachineOf" else "a key of docs/units.md"
        yield Finding(lines[key], f"{key} in [{SECTION}], which fleet never knew", instead)


def _of_users(options: list[tuple[int, UnitOption]]) -> Iterator[Finding]:
    users = [option.value for _line, option in options if option.name == "User"]
    if users and users[-1] not in ("", "0", "root"):
        for line, option in options:
            if option.name.startswith("Exec") and re.search(_ETCDCTL, option.value):
                yield Finding(line, f"etcdctl as user {users[-1]}, who may not read the key", "no User=")


def findings(name: str, text: str | bytes) -> list[Finding]:
    """What the unit ``name`` with this text needs, in the order of its lines."""
    try:
        validate_unit_name(name)
        check_written(text)
        options = list(numbered_options(text))
    except UnitNameError as exc:
        return [Finding(1, f"another name: {exc}", "one like web-1.service")]
    except UnitFileError as exc:
        return [Finding(exc.line, f"what is not a unit file: {exc.message}", "a line that systemd can read")]
    if not options:
        return [Finding(1, "an option, and has none", "what it runs, as ExecStart= in [Service]")]
    # etcdctl's commands of v3 are what they were
    is_v3 = any("ETCDCTL_API=3" in option.value for _line, option in options)
    hits = {hit for rule in RULES if not (is_v3 and rule.pattern == _ETCDCTL) for hit in _hits(options, rule)}
    return sorted([*hits, *_of_fleet(name, options), *(() if is_v3 else _of_users(options))])


def _files(arguments: Iterable[str]) -> Iterator[str]:
    """The files named, and all unit files in the folders named."""
    for argument in arguments:
        if not os.path.isdir(argument):
            yield argument
        for folder, _folders, names in sorted(os.walk(argument)):
            yield from (os.path.join(folder, name) for name in sorted(names) if name.rpartition(".")[2] in ALL_TYPES)


def check(session: Session, arguments: list[str]) -> int:
    if not arguments:
        raise UsageError("name unit files, or folders of them")
    there = session.options.on("compat")
    clean, provided, total = 0, 0, 0
    for path in _files(arguments):
        total += 1
        try:
            with open(path, "rb") as file:
                known = findings(os.path.basename(path), file.read(UNIT_MAX + 1))
        except OSError as exc:  # such as a link to nothing, which "systemctl enable" leaves in copied folders
            err(f"cannot read {path}: {exc.strerror}")
            continue
        left = [finding for finding in known if not (there and finding.provided)]
        for finding in left:
            hint = f", or set {VARIABLE}" if finding.provided else ""
            out(f"{path}:{finding.line}: needs {finding.what}; write {finding.instead}{hint}")
        clean += not left
        provided += bool(left) and all(finding.provided for finding in left)
    if not total:
        raise CtlError(f"no unit files in {' '.join(arguments)}")
    more = f", {provided} more with {VARIABLE}" if provided else ""
    out(f"{clean} of {total} units need no change{more}")
    return int(clean < total)
