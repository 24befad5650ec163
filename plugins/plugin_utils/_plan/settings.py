# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The roles' public variables: their defaults, their types, and those that decisions are made from."""

from __future__ import annotations

import builtins
import contextlib
import dataclasses
import difflib
import functools
import json
import math
import os
import re
import typing as t

import ansible.template
import yaml
from ansible.errors import AnsibleError
from ansible.module_utils.common.arg_spec import ArgumentSpecValidator

#: Roles that make a cluster.
ROLES = ("bootstrap", "pki", "etcd", "docker", "fleet", "firewall")
#: Roles beside it, whose variables are read only where they run.
BESIDE = ("cloud_config", "discovery", "netboot")
#: Variables that belong to no role, or to none any more, with default and type.
MORE = {
    "ansible_host": (None, "str"),
    "ansible_managed": ("Ansible managed", "str"),
    "fleet_group": ("machines", "str"),
    "fleet_source": ("collection", "str"),
}
#: Folders and files on hosts, which have to be absolute paths.
ON_HOSTS = ("docker_pki_directory", "etcd_data_dir", "etcd_pki_directory", "pki_host_directory")
FOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../roles")

# The parser in C takes a quarter of the time, but is not part of every PyYAML.
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
TYPE = re.compile(r"<class '(?:\w+\.)*(?:_AnsibleTagged)?(\w+)'>|_AnsibleTagged(\w+)")
PROSE = ("description", "short_description", "version_added", "default", "required")

Values = t.Mapping[str, t.Any]
Template = t.Callable[[t.Any], t.Any]


# --- from files ---------------------------------------------------------------------------------------------------


@functools.cache
def _read(role: str, *path: str) -> t.Any:
    with open(os.path.join(FOLDER, role, *path), "rb") as stream:
        return yaml.load(stream, Loader=LOADER)


@functools.cache
def defaults(role: str) -> dict[str, t.Any]:
    """A role's defaults as they are written, templates and all. None is for what is worked out."""
    return dict(_read(role, "defaults", "main.yml") or {})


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


def plain_types(text: str) -> str:
    """A text in which values of Ansible's own classes are called by the types that they stand for."""
    return TYPE.sub(lambda name: (name[1] or name[2]).lower(), text)


def validated(options: Values, values: Values) -> tuple[dict[str, t.Any], list[str]]:
    """Values in the types of their options, and a sentence for each that has another, or that can never be meant."""
    good: dict[str, t.Any] = {}
    wrong: list[str] = []
    for name, value in values.items():
        option = options.get(name, {"type": "raw"})
        if (key := _strange_key(value)) is not None:
            wrong.append(f"{name} has the key {key!r}, which is no text: put it in quotes")
            continue
        result = ArgumentSpecValidator({name: option}).validate({name: value})
        problems = [plain_types(str(message)) for message in result.error_messages]
        typed = result.validated_parameters.get(name)
        if not problems and option.get("type") in ("int", "float") and typed is not None and typed < 0:
            problems.append(f"{name} is {typed}: give a number from 0 on")
        if not problems and name in ON_HOSTS and typed and not typed.startswith("/"):
            problems.append(f"{name} is {typed!r}: give an absolute path")
        wrong += problems
        if not problems:
            # inner keys have defaults of their own, which the user of a value gives them
            good[name] = value if "options" in option else typed
    return good, wrong


def fitted(options: Values, value: t.Any, wrong: list[str], path: str = "") -> dict[str, t.Any]:
    """A dictionary with its values in the types of their options, and without those that are null or have none.

    :arg wrong: gets a sentence for each key or value that does not fit
    :arg path: of the dictionary, with a dot behind it
    """
    if not isinstance(value, dict):
        # what stands there may be a password
        wrong.append(f"{path.rstrip('.') or 'it'} is no dictionary: give one with {', '.join(options)}")
        return {}
    for key in (key for key in value if key not in options):
        near = difflib.get_close_matches(str(key), options, 1)
        cure = f"{near[0]} may be meant" if near else f"there are {', '.join(options)}"
        wrong.append(f"{path}{key} is not known: {cure}")
    typed: dict[str, t.Any] = {}
    for key, option in options.items():
        given, name = value.get(key), f"{path}{key}"
        if given is None:
            wrong += [f"{name} is missing"] if option.get("required") else []
        elif "options" not in option:
            try:
                typed[key] = _typed(name, option, given)
            except ValueError as error:
                wrong.append(str(error))
        elif option["type"] == "list":
            listed = given if isinstance(given, list) else [given]
            typed[key] = [fitted(option["options"], one, wrong, f"{name}.") for one in listed]
        else:
            typed[key] = fitted(option["options"], given, wrong, f"{name}.")
    return typed


def _typed(name: str, option: Values, given: t.Any) -> t.Any:
    """A value in the type of its option. Raises ValueError with a sentence."""
    kind = option["type"]
    if kind == "list":
        return _list(name, option["elements"], given)
    if kind in ("int", "float"):
        return _number(name, kind, given)
    if kind == "dict" and not (isinstance(given, dict) and all(isinstance(key, str) for key in given)):
        raise ValueError(f"{name} is no dictionary whose keys are texts: give one such as {{KEY: value}}")
    if "choices" not in option and isinstance(given, getattr(builtins, kind, object)):
        return given
    good, problems = validated({name: option}, {name: given})
    if problems:
        raise ValueError(problems[0])
    return good[name]


def _number(name: str, kind: str, given: t.Any) -> float:
    """In quotes, or from a template, a number is a text."""
    with contextlib.suppress(TypeError, ValueError, OverflowError):
        number = float(given)
        if not isinstance(given, bool) and math.isfinite(number) and (kind == "float" or number.is_integer()):
            return number if kind == "float" else int(number)
    raise ValueError(f"{name} is {json.dumps(given, default=str)}: give a {'whole ' if kind == 'int' else ''}number")


def _list(name: str, kind: str, given: t.Any) -> list[t.Any]:
    """Numbers, of which one may stand alone, or texts."""
    if kind == "int":
        return [_number(name, kind, one) for one in (given if isinstance(given, list) else [given])]
    if isinstance(given, str):
        raise ValueError(f'{name} is the text "{given}": give a list, such as {json.dumps(given.split())}')
    if not isinstance(given, list):
        raise ValueError(f"{name} is {json.dumps(given, default=str)}: give a list")
    for one in given:
        if isinstance(one, bool) or not isinstance(one, (str, int, float)):
            raise ValueError(f"{name} holds {json.dumps(one, default=str)}, which is no text: put it in quotes")
    return [str(one) for one in given]


@functools.cache
def keys_of(role: str, variable: str) -> dict[str, t.Any]:
    """The options of the dictionaries in a list, where they have an entry of their own in the role's specification."""
    options: dict[str, t.Any] = _read(role, "meta", "argument_specs.yml")["argument_specs"][variable]["options"]
    return options


def _strange_key(value: t.Any) -> t.Any:
    """A key in a value that no JSON has, None when there is none."""
    if isinstance(value, dict):
        odd = [key for key in value if not isinstance(key, str)]
        return odd[0] if odd else _strange_key(list(value.values()))
    inner = map(_strange_key, value) if isinstance(value, list) else ()
    return next((key for key in inner if key is not None), None)


def _plain(value: t.Any) -> bool:
    """Whether a value is what it says, and no template."""
    return value is None or isinstance(value, (bool, int, float)) or (isinstance(value, str) and "{" not in value)


def read(
    variables: Values, templating: t.Callable[[Values], Template], beside: str = ""
) -> tuple[dict[str, t.Any], dict[str, list[str]]]:
    """The value of each public variable of the roles, and what is wrong with values by themselves, by role.

    :arg variables: of a host, as they are written; what is missing has its default
    :arg templating: returns what works out a value by these variables, and raises AnsibleError where it cannot
    :arg beside: one of M(BESIDE) that runs on the host, "" for none
    """
    roles = (*ROLES, beside) if beside else ROLES
    # Only the roles' own texts are trusted here: what a host has said may be among the variables.
    trust = getattr(ansible.template, "trust_as_template", str)  # ansible-core 2.18 trusts all texts
    known = {
        name: trust(value) if isinstance(value, str) else value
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
            try:
                values[name] = work_out(value)
            except AnsibleError as error:
                values[name] = stand_in(name)
                wrong.append(f"{name} cannot be worked out: {error}")
                continue
            if value != default:
                given[name] = values[name]
        typed, sentences = checked(role, given)
        values.update({name: typed[name] if name in typed else stand_in(name) for name in given})
        errors[role] = wrong + sentences
    errors["bootstrap"] = errors.get("bootstrap", []) + unfit
    return values, errors


# --- what decisions are made from -----------------------------------------------------------------------------------

Asked = t.TypeVar("Asked", bound="Settings")


@dataclasses.dataclass(frozen=True)
class Settings:
    """The variables of one role, without its name before theirs. None stands for what is worked out."""

    ROLE: t.ClassVar[str]

    @classmethod
    def of(cls: type[Asked], values: Values) -> Asked:
        """The settings among these variables."""
        return cls(**{field.name: values[f"{cls.ROLE}_{field.name}"] for field in dataclasses.fields(cls)})


@dataclasses.dataclass(frozen=True)
class Bootstrap(Settings):
    ROLE = "bootstrap"
    packages: list[str]
    extra_packages: list[str]
    hostname: str
    ports: list[dict[str, t.Any]] | None
    etcd_group: str | None
    check_roles: list[str]
    systems: dict[str, list[str]] | None
    clock_tolerance: float


@dataclasses.dataclass(frozen=True)
class Pki(Settings):
    ROLE = "pki"
    directory: str
    authorities: list[str] | None
    ca_passphrase: str
    ca_days: int
    days: int
    renew_days: int | None
    renewal: str
    renewal_port: int
    reissue_before: str
    etcd_group: str | None
    fleet_api: bool | None
    docker_api: bool | None
    addresses: list[str] | None
    names: list[str] | None
    certificates: list[dict[str, t.Any]] | None
    extra_certificates: list[dict[str, t.Any]]
    users: list[dict[str, t.Any]] | None
    host_directory: str
    packages: list[str]
    replace_authorities: bool


@dataclasses.dataclass(frozen=True)
class Etcd(Settings):
    ROLE = "etcd"
    group: str
    token: str
    bootstrap: str
    discovery_protocol: str
    discovery_url: str
    discovery_endpoints: list[str]
    discovery_token: str
    discovery_token_file: str
    discovery_ca: str | None
    discovery_cert: str
    discovery_key: str
    discovery_srv: str
    allow_even: bool
    client_port: int
    peer_port: int
    metrics_port: int
    source: str
    packages: list[str] | None
    release_version: str
    release_mirror: str
    release_url: str
    release_sha256: str
    release_cache: str
    data_dir: str
    pki_directory: str
    heartbeat_interval: int
    election_timeout: int
    auto_compaction_retention: str
    enable_v2: bool
    extra_flags: dict[str, t.Any]
    username: str | None
    password: str | None
    bcrypt_cost: int
    ready_timeout: int
    scale_remove: list[str]


@dataclasses.dataclass(frozen=True)
class Docker(Settings):
    ROLE = "docker"
    engine: str
    packages: list[str] | None
    repository_url: str
    repository_suite: str | None
    repository_key: str
    repository_fingerprint: str
    repository_packages: list[str] | None
    version: str
    containerd_version: str
    daemon: dict[str, t.Any]
    daemon_file: str
    log_max_size: str
    log_max_files: int
    storage_driver: str
    bridge_address: str
    address_pools: list[dict[str, t.Any]]
    registry_mirrors: list[str]
    registries: list[dict[str, t.Any]]
    client_config: dict[str, t.Any]
    listen: str
    pki_directory: str | None
    rootless_user: str
    podman_settings: dict[str, t.Any]
    podman_storage: dict[str, t.Any]
    probe: bool
    probe_image: str
    restart: str
    ready_timeout: int


@dataclasses.dataclass(frozen=True)
class Fleet(Settings):
    ROLE = "fleet"
    etcd_key_prefix: str
    etcd_cafile: str
    etcd_certfile: str
    etcd_keyfile: str
    etcd_auth: bool
    metadata: dict[str, t.Any]
    agent_ttl: str
    engine_reconcile_interval: float
    disable_engine: bool
    reboot_window: str
    debug: bool
    listen: str
    listen_cafile: str
    listen_certfile: str
    listen_keyfile: str
    notify_command: str
    extra_settings: dict[str, t.Any]
    coreos_compat: bool
    python: str
    packages: list[str] | None
    ready_timeout: int


@dataclasses.dataclass(frozen=True)
class Firewall(Settings):
    ROLE = "firewall"
    state: str
    allowed: list[str]
    allow_controller: bool
    hosts: list[str] | None
    ports: list[int] | None
    packages: list[str]


@dataclasses.dataclass(frozen=True)
class Discovery(Settings):
    ROLE = "discovery"
    protocol: str
    port: int
    store_port: int
    peer_port: int
    data_dir: str
    pki_directory: str
    packages: list[str]
    ready_timeout: int


@dataclasses.dataclass(frozen=True)
class Netboot(Settings):
    ROLE = "netboot"
    machines: list[str]
    documents: str
    image_url: str
    image_sha256: str
    kernel_url: str
    kernel_sha256: str
    initrd_url: str
    initrd_sha256: str
    kernel_arguments: list[str]
    label: str
    seed_directory: str
    subnet: str
    dhcp: str
    range: list[str]
    http_port: int
    directory: str
    secret_file: str
    packages: list[str]
    ready_timeout: int


@dataclasses.dataclass(frozen=True)
class CloudConfig(Settings):
    ROLE = "cloud_config"
    description: dict[str, t.Any]
    member: bool
    packages: list[str] | None
    format: str
    target: str
    media: str
    directory: str
    addresses: dict[str, str] | None
    allow_secrets: bool
