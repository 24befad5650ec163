# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""From the canonical model of docker compose to ``service_list`` of role ``service``."""

from __future__ import annotations

import dataclasses
import os
import re
import typing as t

from ..common.lazy_dataclass import dataclass
from ..messages.machine_requests import Image
from ..spec import order as _service_order
from ..spec.container import ContainerConfig
from ..spec.deployment import Build, Deployment
from ..spec.project_files import Entry, ProjectFiles
from ..spec.service import Retries
from . import builds, container, differences, extension, jobs, keys, mounts, networks, published, secret_arguments
from .container import Description
from .extension import OURS
from .report import Model, Project, Report
from .source import Source

#: A port or a span of them, and its protocol.
_PORTS = re.compile(r"([0-9]{1,5})(?:-([0-9]{1,5}))?(?:/(\w+))?")


@dataclass(frozen=True)
class Known:
    """What is known of the cluster.

    :ivar images: those that machines have, by name
    :ivar settled: services that run already, and not where another one is
    :ivar taken: ports at which other proxies of the deployment listen, in place of its own
    :ivar published: ports that other applications have on all machines, with who that is
    :ivar listening: ports that a program has on some machine, with where and which that is
    :ivar served: names of the services for which other proxies of the deployment listen
    :ivar mounted: names of volumes that units have already, or that the application has a record of
    :ivar volumes: those that machines have; None unless all of them have said so
    :ivar networks: those of other applications, each with a unit in it that reads the engine's socket, or ""
    :ivar running: the description of the current release
    """

    images: t.Mapping[str, Image] = dataclasses.field(default_factory=dict)
    settled: t.Collection[str] = ()
    taken: t.Collection[int] = ()
    published: t.Mapping[int, str] = dataclasses.field(default_factory=dict)
    listening: t.Mapping[int, str] = dataclasses.field(default_factory=dict)
    served: t.Collection[str] = ()
    mounted: t.Collection[str] = ()
    volumes: t.Collection[str] | None = None
    networks: t.Mapping[str, str] = dataclasses.field(default_factory=dict)
    running: Deployment | None = None


@dataclass(frozen=True)
class Imported:
    """What compose files ask for.

    :ivar services: as ``service_list`` takes them
    :ivar configs: by the names of services, what ``service_list`` has no keys for
    :ivar proxies: as ``service_proxies`` takes them
    :ivar external: names of the volumes that somebody else has made
    :ivar uncopied: for each volume whose folder has files that cannot be brought to it, the error that says so
    :ivar project_files: by the names of services; ``trees`` has their contents
    :ivar required_paths: by the names of services, the paths of machines that are not to be made
    :ivar settings: ``backup`` and ``verify``, as far as the files have them
    :ivar retries: by the names of services
    """

    services: list[Description]
    configs: dict[str, ContainerConfig]
    proxies: list[Description]
    builds: list[Build]
    external: list[str]
    uncopied: dict[str, str]
    errors: list[str]
    warnings: list[str]
    project_files: dict[str, list[ProjectFiles]]
    trees: dict[str, t.Sequence[Entry]]
    settings: dict[str, t.Any]
    required_paths: dict[str, tuple[str, ...]]
    retries: dict[str, Retries | None]


def read(project: Project, source: Source, known: Known) -> Imported:
    """Return the services, proxies and builds of a project, with its errors and warnings."""
    report = Report(source)
    project = dataclasses.replace(project, model=jobs.with_services(project.model, report), volumes=known.mounted)
    services = project.model["services"]
    _judge(project, report)
    networks.judge(project, known.networks, report)
    awaited = {
        other
        for service in services.values()
        for other, need in (service.get("depends_on") or {}).items()
        if need.get("condition") == "service_completed_successfully"
    }
    mounted = {name: mounts.read(name, project, report) for name in services}
    mounts.refuse_clashes(mounted, report)
    differences.judge(project, mounted, report)
    used = {volume for mount in mounted.values() for volume, _origin in mount.origins}
    _refuse_missing(mounts.external(project.model, used.difference(known.mounted)), known, report)
    drafts = {name: container.describe(name, project, mounted[name], name in awaited, report) for name in services}
    retries = {project.named(name): container.read_retries(name, one, report) for name, one in services.items()}
    built = builds.read_all(project, report)
    for name, build in built.items():
        drafts[name]["image"] = build.image
    ours, settings = extension.read_section(project.model, report), _read_settings(project, report)
    sites = {name: published.take_sites(more) for name, more in ours.items()}
    for name, draft in drafts.items():
        _connect(name, project, draft, known, ours.get(name, {}), sites.get(name), report)
    _wait_for_guests(services, drafts)
    others = published.Others(known.published, known.listening)
    proxies = published.proxies(project, drafts, sites, known.taken, others, report)
    groups = _keep_together(drafts, mounted, known, report)
    for name, draft in drafts.items():
        running = known.running.service(draft["name"]) if known.running else None
        secret_arguments.hide(name, draft, project, source, running)
        if draft["health"] or ({*draft["announce"]} <= {*draft["wait_for_ports"]} and not draft["namespaces"]):
            del draft["wait_for_ports"]  # the default does no harm
    secret_arguments.warn_of_visible_variables(OURS, ours, report)
    configs = {draft["name"]: draft.pop("config") for draft in drafts.values()}
    extension.merge_section(ours, drafts)
    for first, members in groups:
        _pin_group(first, {name: drafts[name]["constraints"] for name in sorted(members)}, report)
    for name, draft in drafts.items():
        _name_concurrent_volumes(services[name], draft, mounted[name])
    described = [
        {
            key: value
            for key, value in draft.items()
            if (value not in (None, "", [], {}) and value is not False)
            or key in ("wait_for_ports", "restart_unhealthy", "synchronous")
        }
        for draft in drafts.values()
    ]
    external = sorted(mounts.external(project.model, used).values())
    uncopied = {volume: error for mount in mounted.values() for volume, error in mount.brought.uncopied.items()}
    return Imported(
        described,
        configs,
        proxies,
        list({build.image: build for build in built.values()}.values()),
        external,
        uncopied,
        report.errors,
        report.warnings,
        project_files={project.named(name): one.brought.files for name, one in mounted.items()},
        trees={name: entries for one in mounted.values() for name, entries in one.brought.trees.items()},
        settings=settings,
        required_paths={project.named(name): tuple(one.required) for name, one in mounted.items()},
        retries=retries,
    )


def _read_settings(project: Project, report: Report) -> dict[str, t.Any]:
    """Return ``backup`` and ``verify``, with the cluster's names of services."""
    settings = extension.read_settings(project.model, report)
    if verify := settings.get("verify"):
        check = {project.named(name): command for name, command in verify.check.items()}
        settings["verify"] = dataclasses.replace(verify, check=check)
    return settings


def _is_ignored(place: keys.Place, source: Source) -> bool:
    """Whether a value asks for something that does not happen."""
    key = keys.KEYS[place.key]
    # docker compose itself adds depends_on with restart for links and shared namespaces
    is_written = ".depends_on." not in place.key or source.values(*place.path.split("."))
    return bool(key.ignored and place.value not in key.harmless and is_written)


def _judge(project: Project, report: Report) -> None:
    """Refuse what has no counterpart, and tell what has another meaning than it looks like."""
    model = project.model
    for place in keys.places(model):
        if not place.key:
            report.refuse(place.path, "unknown key: remove it, or update the collection")
        elif keys.KEYS[place.key].refused:
            hint = keys.KEYS[place.key].text.replace("`", "")
            report.refuse(place.path, f"unsupported in a cluster: {hint}")
        elif _is_ignored(place, report.source):
            report.warn(place.path, f"ignored, as {keys.KEYS[place.key].text.replace('`', '')}: remove it")
    for name, service in model["services"].items():
        for key, sentence in report.source.changes(name, service, project.filled):
            report.warn(f"services.{name}.{key}", sentence)
        for text in (port["published"] for port in service.get("ports") or [] if port.get("published")):
            if not _PORTS.fullmatch(str(text)):
                report.refuse(f"services.{name}.ports", f'"{text}" is not a port: use a number or a range like 80-82')


def _refuse_missing(external: t.Mapping[str, str], known: Known, report: Report) -> None:
    """Refuse external volumes that no machine has, as docker would make them anew."""
    for key, volume in external.items():
        if known.volumes is not None and volume not in known.volumes:
            hint = "correct its name, create it on a machine with docker volume create, or remove external"
            report.refuse(f"volumes.{key}.external", f"no machine has the volume {volume}: {hint}")


def _own_ports(service: Model, image: Image) -> list[int]:
    """Return the TCP ports that a file says a service has, or else those that its image does."""
    published_ports = [f"{port['target']}/{port.get('protocol') or 'tcp'}" for port in service.get("ports") or ()]
    texts = [*published_ports, *map(str, service.get("expose") or ())] or image.ports
    matches = [match for text in texts if (match := _PORTS.fullmatch(text)) and match[3] in (None, "tcp")]
    return sorted({port for one in matches for port in range(int(one[1]), int(one[2] or one[1]) + 1)})


def _network_owner(name: str, services: Model) -> str:
    """The service whose network a service's containers are in, which is mostly itself."""
    for _step in services:  # docker compose refuses a cycle of service:NAME, but not one of container:NAME
        if (owner := container.joined(name, services).get("network")) is None:
            break
        name = owner
    return name


def _connect(
    name: str,
    project: Project,
    draft: Description,
    known: Known,
    ours: Model,
    sites: published.Sites | None,
    report: Report,
) -> None:
    """Fill in a draft's networks, the ports at which proxies reach it, and ``restart``."""
    service, image = project.model["services"][name], known.images.get(draft["image"]) or Image("")
    draft.update(networks.describe(name, project))
    if draft.get("internal") and service.get("ports"):
        sentence = "not published, as with docker compose: all its networks are internal, so add one that is not"
        report.warn(f"services.{name}.ports", sentence)
        draft["config"] = dataclasses.replace(draft["config"], ports=())
        draft["ports"], draft["everywhere"] = [], []
    matches = [re.fullmatch(rf"{re.escape(draft['name'])}(?:\.([0-9]+))?", title) for title in known.served]
    # who says what is announced has the last word
    asked = {int(match[1] or 0) for match in matches if match and "announce" not in ours}
    targets = {entry["target"] for entry in published.join_ranges(draft["everywhere"]) if entry["mode"] == "tcp"}
    ports = _own_ports(service, image)
    if 0 in asked and not targets and len(ports) > 1:
        sentence = f"a proxy reaches {draft['name']} at {ports[0]}, the first of its ports {', '.join(map(str, ports))}"
        report.warn(f"services.{name}.expose", f"{sentence}: write {draft['name']}.PORT in listen to choose another")
    # with a port in each title, that of the first one would have none
    targets |= {*ports} if asked and not (targets and asked == {0}) else set()
    routed = sites.targets(f"{OURS}.{name}", ports, report) if sites else set()
    targets |= routed
    draft["wait_for_ports"] += sorted(routed.difference(draft["wait_for_ports"]))
    draft["announce"] = sorted(targets | asked - {0})
    # A port at 127.0.0.1 is often for an interface that is off by default. An update waits if the old version listens.
    is_local = all(entry.get("address") for entry in draft["everywhere"] if entry["mode"] == "tcp")
    if not asked and not sites and is_local and not draft["ports"]:
        draft["wait_for_ports"] = [port for port in draft["wait_for_ports"] if port not in targets]
    # a command with a health check may be a script that prepares something for others, and then ends
    serves = draft["health"] and not draft["command"]
    answers = service.get("ports") or service.get("expose") or serves or draft["announce"]
    draft["restart"] = draft["restart"] or ("no" if draft["once"] else "always" if answers else "on-failure")


def _wait_for_guests(services: Model, drafts: Model) -> None:
    """A service's ports may be those of containers in its network, which start after it. Of several, any may listen."""
    running = [name for name in services if not container.outline(drafts[name]).ends]
    owners = {name: _network_owner(name, services) for name in running}
    for name in running:
        if guests := [other for other, owner in owners.items() if owner == name != other]:
            listened, drafts[name]["wait_for_ports"] = drafts[name]["wait_for_ports"], []
            drafts[guests[0]]["wait_for_ports"] = listened if len(guests) == 1 else []


def _name_concurrent_volumes(service: Model, draft: Description, mounted: mounts.Mounts) -> None:
    """Replace each entry of ``concurrent_volumes`` that is a source as the file has it by its name on machines."""
    by_target = {mount.target: mount.source.replace("%", "%%") for mount in mounted.config.volumes}
    names = {
        os.path.normpath(one["source"]): by_target.get(one["target"].rstrip("/"))
        for one in service.get("volumes") or ()
        if one.get("source")
    }
    if isinstance(given := draft.get("concurrent_volumes"), list):  # what has another type is refused later
        draft["concurrent_volumes"] = [names.get(os.path.normpath(str(one))) or one for one in given]


def _sharing_groups(drafts: Model, data: t.Mapping[str, set[str]]) -> list[set[str]]:
    """Return the services that have data or share a namespace, in groups that share any of that."""
    groups: list[tuple[set[str], set[str]]] = []
    joins = [(draft["name"], owner) for draft in drafts.values() for owner in draft["namespaces"].values()]
    for name, own in data.items():
        # a shared namespace ties as a shared volume does
        volumes = own | {f":{pair[1]}" for pair in joins if drafts[name]["name"] in pair}
        if volumes and not drafts[name]["global"]:
            shared = [group for group in groups if group[1] & volumes]
            groups = [group for group in groups if group not in shared]
            members, all_volumes = (set().union(*parts) for parts in zip(({name}, volumes), *shared, strict=True))
            groups.append((members, all_volumes))
    return [members for members, _volumes in groups]


def _keep_together(
    drafts: Model, mounted: t.Mapping[str, mounts.Mounts], known: Known, report: Report
) -> list[tuple[str, set[str]]]:
    """Keep those services on one machine that share data, a namespace or the engine's socket.

    Of these one chooses the machine: the one that did so before, or that is started first. Returns that one
    and all members of each group.
    """
    data = {name: mount.data for name, mount in mounted.items()}
    outlines = {name: container.outline(draft) for name, draft in drafts.items()}
    # a cycle is refused later
    level_of = {} if _service_order.errors([*outlines.values()]) else _service_order.levels([*outlines.values()])

    def rank(name: str) -> tuple[bool, int, bool, str]:
        # the other replicas of the one that chooses would be anywhere
        one = outlines[name]
        return one.name not in known.settled, level_of.get(one.name, 0), (drafts[name].get("replicas") or 1) > 1, name

    groups = [(min(members, key=rank), members) for members in _sharing_groups(drafts, data)]
    movable = {name for name, one in outlines.items() if not one.is_global}
    has_reader = any(mounted[name].config.reads_socket for name in movable)
    joined = (network for draft in drafts.values() for network in draft.get("networks", ()))
    foreign = next(filter(None, map(known.networks.get, joined)), "")
    if has_reader or (foreign and movable):
        # who reads the socket sees one machine
        groups = [(min(movable, key=rank), movable)]
        if foreign and not any(data[name] for name in movable):
            drafts[groups[0][0]]["constraints"]["machine_of"] = foreign
    for first, members in groups:
        for name in members - {first}:
            drafts[name]["constraints"]["machine_of"] = outlines[first].unit("1")
    for name, draft in drafts.items():
        if any(volume.startswith("/var/lib/docker/containers") for volume in draft["volumes"]):
            hint = "read them by the engine's socket, or give services a logging.driver of json-file"
            report.warn(f"services.{name}.volumes", f"containers write to the journal, and to no files there: {hint}")
    return groups


def _pin_group(first: str, constraints: Model, report: Report) -> None:
    """Move the ``machine_id`` of a group's members to the first one, which the others follow."""
    valid = {name: one for name, one in constraints.items() if isinstance(one, dict)}  # other types are refused later
    pins = {name: one.pop("machine_id") for name, one in valid.items() if isinstance(one.get("machine_id"), str)}
    if not pins or first not in valid:
        return
    chosen = max(pins, key=lambda name: len(pins[name]))  # each may be a prefix
    valid[first]["machine_id"] = pins[chosen]
    if not report.source.values(OURS, first, "constraints", "machine_of"):
        valid[first].pop("machine_of", None)  # that of another application's reader of the socket
    for name in (name for name, pin in pins.items() if not pins[chosen].startswith(pin)):
        report.refuse(
            f"{OURS}.{name}.constraints.machine_id",
            f"is {pins[name]}, but {chosen} asks for {pins[chosen]}, and shared data, a namespace or the engine's"
            " socket keep both on one machine: give them the same",
        )
