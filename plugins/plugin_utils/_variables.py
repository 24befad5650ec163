# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The roles' public variables: their defaults, their types and their values."""

from __future__ import annotations

import difflib
import functools
import json
import os
import re
import typing as t

import yaml
from ansible.errors import AnsibleError
from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible.template import trust_as_template

from ..module_utils._pki.directory import PKI_DIRECTORY

#: Roles that make a cluster.
ROLES = ("bootstrap", "pki", "etcd", "docker", "fleet", "network", "firewall")
#: Roles beside it, whose variables are read only where they run.
BESIDE = ("cloud_config", "discovery", "netboot")
#: Variables that belong to no role, with default and type.
MORE = {
    "ansible_host": (None, "str"),
    "ansible_managed": ("Ansible managed", "str"),
    "fleet_group": ("machines", "str"),
}
#: Folders and files on hosts, which have to be absolute paths.
ON_HOSTS = ("etcd_data_dir", "pki_host_directory")
FOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../roles")

# The parser in C takes a quarter of the time, but is not part of every PyYAML.
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
TYPE = re.compile(r"<class '(?:\w+\.)*(\w+)'>")
#: A default that is a path below the value of another variable.
BELOW = re.compile(r"\{\{ (\w+)(?: \| default\('[^']*'\))? \}\}([^{]*)")
#: Types whose values are no secrets, in the user's words.
SCALARS = {"int": "a whole number", "float": "a number", "bool": "true or false"}
PROSE = ("description", "short_description", "version_added", "default", "required")

Values = t.Mapping[str, t.Any]
Template = t.Callable[[t.Any], t.Any]


@functools.cache
def _read(role: str, *path: str) -> t.Any:
    with open(os.path.join(FOLDER, role, *path), "rb") as stream:
        return yaml.load(stream, Loader=LOADER)


@functools.cache
def defaults(role: str) -> dict[str, t.Any]:
    """A role's defaults as they are written, templates and all. None is for what is worked out."""
    # known here without loading a plugin in each worker
    lookup = "lookup('flotilla.cluster.default_pki_directory')"
    return {
        name: value.replace(f"{{{{ {lookup} }}}}", PKI_DIRECTORY).replace(lookup, repr(PKI_DIRECTORY))
        if isinstance(value, str)
        else value
        for name, value in (_read(role, "defaults", "main.yml") or {}).items()
    }


def lean(options: Values) -> dict[str, t.Any]:
    """Options of an argument specification, reduced to what values are checked against.

    Nothing is required at the top, so that a play may leave a role out; keys of dictionaries stay required.
    """
    checks: dict[str, t.Any] = {}
    for name, option in options.items():
        kept = {key: value for key, value in option.items() if key not in PROSE}
        if "options" in option:
            kept["options"] = {
                key: {**rest, "required": bool(option["options"][key].get("required"))}
                for key, rest in lean(option["options"]).items()
            }
        checks[name] = kept
    return checks


def checked(role: str, values: Values) -> tuple[dict[str, t.Any], list[str]]:
    """Values that the role's specification allows, in its types, and a sentence for each of the others."""
    if not values:
        return {}, []
    options = lean(_read(role, "meta", "argument_specs.yml")["argument_specs"]["main"]["options"])
    return validated(options, values)


def type_name(value: t.Any) -> str:
    """The name of the type of Python that a value has. Ansible reads YAML into classes that it derives from those."""
    return next(kind.__name__ for kind in type(value).__mro__ if kind.__module__ in ("builtins", "datetime"))


def plain_types(text: str, value: t.Any) -> str:
    """A message about a value in which its class, and those of its parts, have the names that ``type_name`` gives."""
    text = TYPE.sub(r"\1", text).replace(type(value).__name__, type_name(value))
    for part in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        text = plain_types(text, part)
    return text


def validated(options: Values, values: Values) -> tuple[dict[str, t.Any], list[str]]:
    """Values in the types of their options, and a sentence for each that has another, or that can never be meant."""
    good: dict[str, t.Any] = {}
    wrong: list[str] = []
    for name, value in values.items():
        option = options.get(name, {"type": "raw"})
        if (key := _strange_key(value)) is not None:
            wrong.append(f"{name} has the key {key!r}, which is not a string: quote it")
            continue
        result = ArgumentSpecValidator({name: option}).validate({name: value})
        problems = [plain_types(str(message), value) for message in result.error_messages]
        typed = result.validated_parameters.get(name)
        if problems and "choices" not in option and option.get("type") in SCALARS:
            problems = [f"{name} is {json.dumps(value, default=str)}: give {SCALARS[option['type']]}"]
        if not problems and name.endswith("_port") and isinstance(typed, int) and typed > 65535:
            problems.append(f"{name} is {typed}: ports end at 65535")
        if not problems and option.get("type") in ("int", "float") and typed is not None and typed < 0:
            problems.append(f"{name} is {typed}: must be 0 or greater")
        if not problems and name in ON_HOSTS and typed and not typed.startswith("/"):
            problems.append(f"{name} is {typed!r}: give an absolute path")
        wrong += problems
        if not problems:
            # inner keys have defaults of their own, which the user of a value gives them
            good[name] = value if "options" in option else typed
    return good, wrong


def _strange_key(value: t.Any) -> t.Any:
    """A key in a value that no JSON has, None when there is none."""
    if isinstance(value, dict):
        odd = [key for key in value if not isinstance(key, str)]
        return odd[0] if odd else _strange_key(list(value.values()))
    inner = map(_strange_key, value) if isinstance(value, list) else ()
    return next((key for key in inner if key is not None), None)


def misspelt(names: t.Iterable[str], roles: t.Sequence[str] = ROLES) -> list[str]:
    """Sentences about variables that these roles do not read, but that are nearly called as one of theirs."""
    known = {*MORE, *(name for role in roles for name in defaults(role))}
    unknown = sorted(name for name in names if name.startswith(tuple(role[:4] for role in roles)) and name not in known)
    return [
        f"{name} is not a variable of flotilla.cluster: did you mean {near}?"
        for name in unknown
        for near in difflib.get_close_matches(name, known, 1, 0.89)
    ]


def _plain(value: t.Any) -> bool:
    """Whether a value is what it says, and no template."""
    return value is None or isinstance(value, (bool, int, float)) or (isinstance(value, str) and "{" not in value)


def read(
    variables: Values, templating: t.Callable[[Values], Template], beside: str = ""
) -> tuple[dict[str, t.Any], dict[str, list[str]]]:
    """The value of each public variable of the roles, and what is wrong with values by themselves, by role.

    :arg variables: of a host, as they are written; what is missing has its default
    :arg templating: returns what works out a value by these variables, and raises AnsibleError where it cannot
    :arg beside: one of ``BESIDE`` that runs on the host, "" for none
    """
    roles = (*ROLES, beside) if beside else ROLES
    # Only the roles' own texts are trusted here: what a host has said may be among the variables.
    known = {
        name: trust_as_template(value) if isinstance(value, str) else value
        for role in roles
        for name, value in defaults(role).items()
    }
    template = templating({**known, **variables})

    def work_out(value: t.Any) -> t.Any:
        return value if _plain(value) else template(value)

    def stand_in(name: str) -> t.Any:
        """In place of a value that is wrong, so that the rest can be judged."""
        try:
            return work_out(known[name])
        except AnsibleError:
            return None

    values: dict[str, t.Any] = {name: default for name, (default, _type) in MORE.items()}
    asked = {name: work_out(variables[name]) for name in MORE if variables.get(name) is not None}
    typed, unfit = validated({name: {"type": of_type} for name, (_default, of_type) in MORE.items()}, asked)
    values.update(typed)
    errors: dict[str, list[str]] = {}
    for role in roles:
        given, wrong = {}, []
        for name, default in defaults(role).items():
            value = known[name] if variables.get(name) is None else variables[name]
            # Ansible compiles a template anew for each host, which would be half of the time here.
            below = BELOW.fullmatch(value) if isinstance(value, str) and value == default else None
            try:
                values[name] = f"{values[below[1]]}{below[2]}" if below and below[1] in values else work_out(value)
            except AnsibleError as error:
                values[name] = stand_in(name)
                wrong.append(f"{name} cannot be templated: {error}")
                continue
            if value != default:
                given[name] = values[name]
        typed, type_errors = checked(role, given)
        values.update({name: typed[name] if name in typed else stand_in(name) for name in given})
        errors[role] = wrong + type_errors
    errors["bootstrap"] = errors.get("bootstrap", []) + unfit
    return values, errors
