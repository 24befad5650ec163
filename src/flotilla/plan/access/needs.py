# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The list of the keys and values that a deployer may give, and the grant that each other one needs.

A key that is not in ``RULES`` needs a grant of its own name. So a new key is refused until somebody adds it here.

``host`` is for a route at port 80, or with TLS at 443, and ``port`` for any other published port; 0 is one that the
engine chooses. ``network`` and ``volume`` are for names that do not begin with the application's, and for a volume that
is on a machine already; ``service`` for ``uses`` or a route to another application. ``path`` allows exactly that path.
``name`` is for one that could be another application's, and ``image`` for one that another has built, or pulls with the
machines' login. ``grants.GIVES`` says what each gives away.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from ...common.journal import UNIT_FIELD
from ...common.unit.name import expand
from ...common.unit.records import FILES
from ...messages.image_names import is_kept_name
from ...messages.protection import without_credentials
from ...spec.container import ContainerConfig, Mount, Port, Ulimit
from ...spec.deployment import Deployment
from ...spec.project_files import Entry, ProjectFiles
from ...spec.protection import BackupSettings, VerifySettings
from ...spec.proxy import HTTP, HTTPS, Acme, Listen, Proxy
from ...spec.replica import SECRET_PREFIX, PlacedFile
from ...spec.service import Constraints, File, Health, Resources, Retries, Service
from ..network import networks_of, uses_of
from .names import PLAIN, Names

#: What docker gives to every container.
_CAPABILITIES = {
    *("AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "NET_RAW"),
    *("SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"),
}
_ULIMITS = ("as", "core", "cpu", "data", "fsize", "locks", "memlock", "nofile", "nproc", "rss", "sigpending", "stack")
_SHARED_PATHS = ("/etc/localtime", "/etc/timezone")
_SYSCTL = r"(net\.[\w.]+|kernel\.(shm|msg|sem)\w*|fs\.mqueue\.\w+)"  # those of a container's own namespaces
_TMPFS_OPTIONS = r"((size|mode|uid|gid|nr_inodes)=[\w%]+|r[ow]|(no)?(exec|suid|atime)|nodev|relatime|,)*"
#: A character of a text that a machine takes as it is: one without specifiers, and without the placeholder of a secret.
_LITERAL = rf"(?!{SECRET_PREFIX})(%%|[^%\x00-\x1f])"
#: The engines read a mount as one text with colons and commas between its parts.
_TARGET = re.compile(rf"/((?![:,]){_LITERAL})*")
_PART = re.compile(rf"(?!(.*/)?\.\.(/|$))({_LITERAL})*")
#: The variables with which restic takes credentials. Others name programs and files of the machine.
_OF_RESTIC = re.compile(
    r"AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|SESSION_TOKEN|DEFAULT_REGION)|B2_ACCOUNT_(ID|KEY)"
    r"|AZURE_ACCOUNT_(NAME|KEY|SAS)|RESTIC_(REST_USERNAME|REST_PASSWORD|COMPRESSION|PACK_SIZE)"
)
#: The beginning of the id of any image; what podman takes for a store or a path; and a digest that is none.
_LOCAL_IMAGE = re.compile(
    r"(sha256:)?[0-9a-f]+|(containers-storage|dir|docker-archive|docker-daemon|oci|oci-archive|ostree|sif|tarball):.*"
    r"|[^@]*@(?!sha256:[0-9a-f]{64}$).*"
)


class Need(NamedTuple):
    """The grant that a key of a description needs. ``place`` is such as "service shop-web: privileged"."""

    grant: str
    place: str


class Context(NamedTuple):
    """Where a value stands: ``record`` has it, and ``service`` is the one that this belongs to, if any."""

    names: Names
    deployment: Deployment
    record: Any = None
    service: Service | None = None


#: Yields the grants that the value of a key needs. ``=VALUE`` and "" stand for grants of the key's own name.
Rule = Callable[[Any, Context], Iterable[str]]


def _any(_value: object, _context: Context) -> Iterable[str]:
    """Allow each value of a key. The keys of a section are judged by their own rules."""
    return ()


def _allow(names: str) -> dict[str, Rule]:
    return dict.fromkeys(names.split(), _any)


def _matching(pattern: str) -> Rule:
    """Return the rule that allows the texts, entries of a list or keys of a mapping that match a pattern."""

    def judge(value: Any, _context: Context) -> Iterator[str]:
        texts = [value] if isinstance(value, str) else value
        return (f"={text}" for text in texts if not re.fullmatch(pattern, text))

    return judge


def _within(least: int, most: int) -> Rule:
    return lambda value, _context: [f"={value}"] * (not least <= value <= most)


def is_private_image(name: str) -> bool:
    """Return whether a name leads to an image that no registry has, such as one that another application has built."""
    return is_kept_name(name) or bool(_LOCAL_IMAGE.fullmatch(name))


def _judge_image(name: str, _context: Context) -> Iterable[str]:
    return [f"image={name}"] * is_private_image(name)


def _judge_name(name: str, context: Context) -> Iterable[str]:
    return [f"name={name}"] * (not context.names.owns_service(name))


def _judge_container_name(name: str, context: Context) -> Iterable[str]:
    return [f"name={name}"] * (not PLAIN.fullmatch(name) or context.names.is_of_others(name))


def _is_in_shared_network(context: Context) -> bool:
    assert context.service is not None
    return any(map(context.names.list_members, networks_of(context.service, context.names.application)))


def _judge_hostname(name: str, context: Context) -> Iterable[str]:
    """Its neighbours resolve it before the names of the internet."""
    return [f"name={name}"] * (_is_in_shared_network(context) and bool(re.search("[.@]", name)))


def _judge_capabilities(names: Sequence[str], _context: Context) -> Iterable[str]:
    return (f"={name}" for name in (one.upper().removeprefix("CAP_") for one in names) if name not in _CAPABILITIES)


def _judge_labels(labels: Mapping[str, str], context: Context) -> Iterator[str]:
    for key, value in labels.items():
        is_foreign_project = key == "com.docker.compose.project" and value != context.names.application
        if key.lower().startswith(("flotilla", UNIT_FIELD.lower())) or is_foreign_project or re.search("[@%]", key):
            yield f"={key}"


def _is_own_file(path: str, context: Context) -> bool:
    """Only the planner can name such a file: nobody can guess a version."""
    return bool(re.fullmatch(f"{FILES}/{re.escape(context.names.application)}/{PLAIN.pattern}@[0-9a-f]{{16}}", path))


def _judge_files(paths: Sequence[str], context: Context) -> Iterable[str]:
    return (f"path={path}:ro" for path in paths if not _is_own_file(path, context))


def _judge_volume(name: str, context: Context) -> Iterable[str]:
    service = context.service
    assert service is not None
    names = {expand(name, service.unit(str(number))) for number in range(1, (service.replicas or 1) + 1)}
    return (f"volume={one}" for one in sorted(names) if not context.names.owns_volume(one))


def _judge_source(source: str, context: Context) -> Iterable[str]:
    if not source.startswith("/"):
        return _judge_volume(source, context) if source else ()
    if source in _SHARED_PATHS:
        return [f"path={source}"] * (not context.record.read_only)
    return [f"path={source}{':ro' * context.record.read_only}"]


def _needs(grant: str, allowed: re.Pattern[str]) -> Rule:
    return lambda text, _context: [grant] * (not allowed.fullmatch(text))


def _judge_tmpfs(mounts: Mapping[str, str], _context: Context) -> Iterable[str]:
    return [""] * any(
        not (_TARGET.fullmatch(path) and re.fullmatch(_TMPFS_OPTIONS, one)) for path, one in mounts.items()
    )


def _name_ports(first: int, count: int, protocol: str) -> str:
    return f"port={first}{f'-{first + count - 1}' * (count > 1)}{f'/{protocol}' * (protocol != 'tcp')}"


def _judge_ports(ports: Sequence[Port], _context: Context) -> Iterable[str]:
    """Port 0 stands for one that the engine chooses."""
    counts = (max(one.count, one.last_choice - one.host + 1) if one.host else 1 for one in ports)
    return (_name_ports(one.host, count, one.protocol) for one, count in zip(ports, counts, strict=True))


def _judge_networks(_given: object, context: Context) -> Iterator[str]:
    names, service = context.names, context.service
    assert service is not None
    for network, aliases in networks_of(service, names.application).items():
        is_own = names.owns_network(network) or (network == f"{service.name}_alone" and not names.list_members(network))
        yield from [f"network={network}"] * (not is_own)
        if not is_own or names.list_members(network):
            yield from (f"name={one}" for one in aliases if "." in one or names.is_of_others(one))


def _judge_service(name: str, context: Context) -> Iterable[str]:
    """A name of a service may have one of its ports behind it."""
    is_own = any(map(context.deployment.service, (name, re.sub(r"\.[0-9]+$", "", name))))
    return [f"service={name}"] * bool(name and not is_own)


def _judge_uses(_given: object, context: Context) -> Iterable[str]:
    return (grant for name in uses_of(context.record).values() for grant in _judge_service(name, context))


def _judge_peer(unit: str, context: Context) -> Iterable[str]:
    return _judge_service(re.sub(r"(@[0-9]+)?\.service$", "", unit), context)


def _judge_conflicts(patterns: Sequence[str], context: Context) -> Iterable[str]:
    """Units that match leave the machine. A wildcard in a service's name could match those of another application."""
    names = ((one, re.sub(r"(@[0-9*]+)?\.service$|@\*$", "", one)) for one in patterns)
    return (f"constraints.conflicts={one}" for one, name in names if not context.deployment.service(name))


def _judge_entry(_port: int, context: Context) -> Iterator[str]:
    """A host name comes with the usual port of its scheme, which it shares with other hosts."""
    entry: Listen = context.record
    if entry.host:
        yield f"host={entry.host}"
    if not entry.host or entry.port != (HTTPS if entry.tls else HTTP) or entry.address:
        yield _name_ports(entry.port, entry.count, "udp" if entry.mode == "udp" else "tcp")


def name_target(target: str) -> str:
    """Return the grant for the target of backups. One whose host cannot be told from its password needs them all."""
    plain = without_credentials(target)
    return f"backup={plain.rstrip('/')}" if plain == re.sub(r"(?<=://)[^/?#@\\\s]*@", "", target) else "backup"


def _judge_restic(variables: Mapping[str, object], _context: Context) -> Iterable[str]:
    return (f"backup.environment={name}" for name in variables if not _OF_RESTIC.fullmatch(name))


#: For each kind of section, the rules of the keys that a deployer may give.
RULES: Mapping[type, Mapping[str, Rule]] = {
    Deployment: _allow(
        "name services proxies external_volumes uncopied trees pieces backup backup_file verify checkout"
    ),
    Service: {
        **_allow(
            "replicas is_global announce endpoint_mode internal etcd files schedule time_limit secret_environment"
            " external_volumes dump standby synchronous before_move health constraints resources after once parallel"
            " update_order concurrent_volumes overwrite_files pull restart_unhealthy restart start_timeout"
            " drain_timeout stop_timeout wait_for_ports monitor namespaces project_files retries"
        ),
        **_allow("required_paths image_volumes"),
        # these are judged as part of Service.config
        **_allow("command ports environment environment_files volumes arguments compose_config"),
        # no request may have these
        **_allow(
            "placed_files namespace_unit joined_by adopted_hostnames affinity data unwritten_volumes separate_data"
            " may_leave_data has_single_data standby_seconds pinned_image file_groups time_zone"
            " shares_copies paths machines"
        ),
        "name": _judge_name,
        "image": _judge_image,
        "networks": _judge_networks,
        "uses": _judge_uses,
    },
    Retries: _allow("most window"),
    ContainerConfig: {
        **_allow(
            "cap_drop command cpu_period cpu_quota cpus cpuset cpuset_mems dns dns_opt dns_search domainname entrypoint"
            " environment expose extra_hosts group_add health_interval health_retries health_start_interval"
            " health_start_period health_test health_timeout init mem_limit mem_reservation mem_swappiness"
            " memswap_limit pids_limit platform read_only shm_size stdin_open stop_signal tty ulimits user volumes"
            " working_dir"
        ),
        "blkio_weight": _within(0, 500),
        "cap_add": _judge_capabilities,
        "cgroup": _matching("private"),
        "container_name": _judge_container_name,
        "cpu_shares": _within(0, 1024),
        "devices": lambda devices, _context: (f"={one.source}" for one in devices),
        "env_file": _judge_files,
        "hostname": _judge_hostname,
        "ipc": _matching("private|shareable|none"),
        "labels": _judge_labels,
        "log_driver": _matching("journald|json-file|local|none"),
        "log_options": _matching("max-size|max-file|compress"),
        "network_mode": _matching("none"),
        "oom_kill_disable": _within(0, 0),
        "oom_score_adj": _within(0, 1000),
        "ports": _judge_ports,
        "privileged": lambda is_set, _context: [""] * is_set,
        "security_opt": _matching("no-new-privileges([:=](true|false))?"),
        "sysctls": _matching(_SYSCTL),
        "tmpfs": _judge_tmpfs,
    },
    Mount: {
        **_allow("read_only must_exist"),
        "source": _judge_source,
        "target": _needs("path", _TARGET),
        "subfolder": _needs("path", _PART),
        "file": _needs("path", _PART),
        "driver": lambda driver, _context: [f"driver_opts=driver={driver}"],
        "options": lambda options, _context: (f"driver_opts={one}" for one in options),
        "flags": lambda flags, _context: ["path"] * bool({*flags} - {"nocopy", "z", "Z", "private", "rprivate"}),
    },
    Ulimit: {
        **_allow("soft hard"),
        "name": lambda name, _context: [f"ulimits={name}"] * (name not in _ULIMITS),
    },
    ProjectFiles: {
        # the planner sets the last three, and the name of a volume is judged where it is mounted
        **_allow("source tree volume is_data application overwrites is_concurrent"),
        "target": _needs("path", _TARGET),
        "file": _needs("path", _PART),
        "parts": _judge_files,
    },
    Entry: _allow("path kind mode uid gid content"),
    PlacedFile: {**_allow("path"), "parts": _judge_files},
    File: _allow("path content mode"),
    Health: _allow("command from_image interval timeout retries start_period"),
    Resources: _allow("memory cpus"),
    Constraints: {
        **_allow("metadata machine_id spread_by max_per_machine sticky single"),
        "machine_of": _judge_peer,
        "conflicts": _judge_conflicts,
    },
    Proxy: {**_allow("listen acme metadata trusted_proxies secret_files"), "name": _judge_name},
    Listen: {
        **_allow(
            "target host path strip_path redirect timeout allow basic_auth maintenance access_log rate_limit"
            " sticky_sessions backend_tls send_proxy shared_with tls count address mode"
        ),
        "service": _judge_service,
        "port": _judge_entry,
    },
    Acme: {**_allow("email"), "directory_url": lambda url, _context: [f"acme.directory_url={url}"]},
    BackupSettings: {
        **_allow("password ssh_key host_key times keep stop"),
        "target": lambda target, _context: [name_target(target)],
        "environment": _judge_restic,
    },
    # its clone has no more than the application itself
    VerifySettings: _allow("times check allow"),
}
#: What users call the keys of these sections, before the key's name.
_PATHS = {Acme: "acme.", BackupSettings: "backup.", Constraints: "constraints."}
#: What users call these keys.
_SPELLINGS = {"log_driver": "logging.driver", "log_options": "logging.options", "env_file": "environment_files"}
#: These are not sections that have rules: the first is part of ``Service.config``, and the others are judged whole.
_WHOLE = ("compose_config", "devices", "ports", "trees", "pieces")


def list_grantless_keys() -> set[str]:
    """Return the keys of a service that no grant is named after: they are free, or need one of another name."""
    rules = (*RULES[Service].items(), *RULES[ContainerConfig].items())
    of_others = ("ports", "env_file", "container_name", "hostname", "networks", "uses")
    return {*of_others, *(name for name, rule in rules if rule is _any)}


def _list_given(record: Any) -> Iterator[tuple[str, Any]]:
    """Yield the name and the value of each key that does not have its default, and of the networks in any case."""
    for field in dataclasses.fields(record):
        value = getattr(record, field.name)
        is_empty = isinstance(value, (list, tuple, Mapping)) and not value and field.default is not None
        if (not is_empty and value != field.default) or field.name == "networks":
            yield field.name, value


def _judge(record: Any, context: Context, owner: str, section: str = "") -> Iterator[Need]:
    if isinstance(record, (Service, Proxy)):
        owner, section = f"{type(record).__name__.lower()} {record.name}", ""
    if isinstance(record, Listen) and record.service:  # the proxy of ports is in no file
        owner, section = f"service {record.service}", "ports or listen"
    if isinstance(record, Service):
        context = context._replace(service=record)
        yield from _judge(record.config, context, owner)
    context, rules = context._replace(record=record), RULES.get(type(record), {})
    for name, value in _list_given(record):
        key = f"{_PATHS.get(type(record), '')}{name}"
        place = f"{owner}: {key if type(record) in _PATHS else section or _SPELLINGS.get(name, name)}"
        for grant in rules[name](value, context) if name in rules else [""]:
            yield Need(f"{key}{grant}" if grant[:1] in ("", "=") else grant, place)
        for inner in (value if isinstance(value, (list, tuple)) else [value]) if name in rules else ():
            if dataclasses.is_dataclass(inner) and name not in _WHOLE:
                yield from _judge(inner, context, owner, name)


def list_needs(deployment: Deployment, names: Names) -> list[Need]:
    """Return the grants that a valid deployment needs, each with the key that asks for it."""
    return list(dict.fromkeys(_judge(deployment, Context(names, deployment), f"application {deployment.name}")))
