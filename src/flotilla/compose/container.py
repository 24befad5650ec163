# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What one service of a compose file says by itself, as ``service_list`` takes it."""

from __future__ import annotations

import itertools
import re
import typing as t
from dataclasses import replace
from functools import partial

from ..messages.secrets import find_placeholders
from ..plan.render.files import is_line
from ..spec.container import ContainerConfig, Port, map_texts, merge_configs
from ..spec.proxy import PORTS_MAX
from ..spec.run_options import parse_seconds, parse_size
from ..spec.service import PORT, Retries, Service
from . import jobs, keys, options
from .mounts import Mounts
from .report import Model, Project, Report
from .templates import TEMPLATE, fill_templates

Description = dict[str, t.Any]

_LABEL = re.compile(r"\s*node\.labels\.([\w.-]+)\s*==\s*([^\s,]+)\s*")
_ROLE = re.compile(r"\s*node\.role\s*[=!]=\s*\w+\s*")
_LINUX = re.compile(r"\s*node\.platform\.os\s*==\s*linux\s*")
# all addresses of IPv4, and all of IPv6
_FAMILIES = ("0.0.0.0", "::")
# addresses that each machine has
_EACH_HAS = ("", *_FAMILIES, "127.0.0.1", "::1")
_SHARED = ("--ipc", "--network", "--pid", "--uts")
_NAMESPACES = {"network_mode": "network", "pid": "pid", "ipc": "ipc"}
# between two health checks, and for one, where a file says nothing; role service itself takes 5
_DOCKERS_SECONDS = 30
_DOCKERS_RETRIES = 3
#: With 0 the engine takes the image's value, or its own; ``health`` alone would give the defaults of role service.
_TIMING_OF_IMAGE = ContainerConfig(health_interval=0, health_timeout=0, health_retries=0)
# for a start where nothing else is said, and of these for the pull: docker's own times of a check leave so many
_START_SECONDS = 300
_PULL_SECONDS = 120


def describe(name: str, project: Project, mounts: Mounts, is_awaited: bool, report: Report) -> Description:
    """Return a service as an entry of ``service_list``, with empty keys, and its proxy's ports in ``everywhere``.

    ``config`` has what that has no key for, as a :class:`ContainerConfig`.

    :param is_awaited: whether another service waits for its end
    """
    service: Model = project.model["services"][name]
    deploy = service.get("deploy") or {}
    mode = str(deploy.get("mode") or "replicated")
    once = is_awaited or mode.endswith("-job")
    replicas = None if once or mode.startswith("global") else service.get("scale", deploy.get("replicas"))
    if once and (asked := service.get("scale") or deploy.get("replicas") or 1) > 1:
        report.warn(f"services.{name}.deploy.replicas", f"{asked} is ignored, as {name} runs only once: remove it")
    update = deploy.get("update_config") or {}
    parallel = update.get("parallelism")
    ports, spans, everywhere = _ports(name, service, once or mode.startswith("global"), report)
    resources, limits = _resources(service)
    health, checks = _health(name, service, report)
    is_unchecked = checks.health_test == ("NONE",)
    if not health and not is_unchecked and not once and _has_to_be_healthy(name, project):
        health = {"from_image": True}
    environment, secret = _environment(service)
    own = ContainerConfig(
        container_name=f"{project.named(name)}-1" if once else None,  # its unit has no number
        ports=spans,
        # The cluster publishes these, so the engine would not know them. Readers of its socket look for them there.
        expose=sorted({f"{entry['target']}/{entry['mode']}".removesuffix("/tcp") for entry in everywhere}),
        volumes=mounts.others,
        tmpfs=mounts.tmpfs,
        entrypoint=service.get("entrypoint"),
        environment={key: None for key, value in (service.get("environment") or {}).items() if value is None},
    )
    texts: Description = {
        "command": service.get("command") or [],
        "environment": environment,
        "volumes": mounts.volumes,
        "health": health,
        "config": merge_configs(own, *_read_plain_keys(name, project.model["services"], report), limits, checks),
    }
    # one that is not required may be left out with its profile
    waits_for = [other for other in service.get("depends_on") or {} if other in project.model["services"]]
    waits_for += [link.partition(":")[0] for link in service.get("links") or []]
    # tools that read the engine's socket, such as traefik, go by these
    labels = {"project": project.model["name"], "service": name, "oneoff": "False"}
    labels["container-number"] = "1" if once or mode.startswith("global") or service.get(jobs.SCHEDULE) else "%i"
    texts = map_texts(texts, lambda text: text.replace("%", "%%"))  # a compose file has no specifiers
    of_compose = ContainerConfig(labels={f"com.docker.compose.{key}": value for key, value in labels.items()})
    config, fill = merge_configs(texts["config"], of_compose), partial(fill_templates, service=project.named(name))
    texts |= map_texts({key: texts[key] for key in ("environment", "volumes")}, fill)
    texts["config"] = replace(
        config, hostname=map_texts(config.hostname, fill), volumes=map_texts(config.volumes, fill)
    )
    return {
        "name": project.named(name),
        "image": service.get("image"),
        **texts,
        "secret_environment": secret,
        "ports": ports,
        "everywhere": everywhere,
        "replicas": replicas,
        "global": mode.startswith("global"),
        "once": once,
        "schedule": service.get(jobs.SCHEDULE),
        "after": list(dict.fromkeys(map(project.named, waits_for))),
        "namespaces": {kind: project.named(other) for kind, other in joined(name, project.model["services"]).items()},
        "endpoint_mode": "dnsrr" if deploy.get("endpoint_mode") == "dnsrr" else None,
        "constraints": _constraints(name, deploy.get("placement") or {}, report),
        "resources": resources,
        "parallel": None if once or parallel is None else int(parallel) or replicas,
        "update_order": None if once else update.get("order"),
        "monitor": options.seconds(update["monitor"]) if update.get("monitor") else None,
        # not what is exposed: a worker has the image of a server, and does not listen
        "wait_for_ports": [int(port["target"]) for port in service.get("ports") or () if port.get("protocol") != "udp"],
        "pull": _pull(str(service.get("pull_policy") or "")),
        "restart": _restart(service, once),
        "start_timeout": None if once or is_unchecked else _start_timeout(service),
        "stop_timeout": options.seconds(service["stop_grace_period"]) if service.get("stop_grace_period") else None,
    }


def outline(draft: Model) -> Service:
    """Return the keys of a draft that decide order and placement as a Service; x-flotilla is not merged yet."""
    fields = {key: draft[key] for key in ("name", "image", "once", "schedule", "after", "ports", "namespaces")}
    return Service(is_global=draft["global"], **fields)


def _has_to_be_healthy(name: str, project: Project) -> bool:
    """Whether another service waits for that."""
    waits = [(other.get("depends_on") or {}).get(name) or {} for other in project.model["services"].values()]
    return any(wait.get("condition") == "service_healthy" for wait in waits)


def _environment(service: Model) -> tuple[Description, Description]:
    """Return the variables with lines, a template or a secret, which become secret arguments, and all others."""
    variables = {key: str(value) for key, value in (service.get("environment") or {}).items() if value is not None}
    multiline = {
        key: value
        for key, value in variables.items()
        if not is_line(value) or TEMPLATE.search(value) or find_placeholders(value)
    }
    return multiline, {key: value for key, value in variables.items() if key not in multiline}


def joined(name: str, services: Model) -> dict[str, str]:
    """Map the namespaces that a service shares (network, pid, ipc) to the services of the file that own them."""
    owners = {
        f"container:{one['container_name']}": other for other, one in services.items() if one.get("container_name")
    }
    owners |= {f"service:{other}": other for other in services}
    return {kind: owners[services[name][key]] for key, kind in _NAMESPACES.items() if services[name].get(key) in owners}


def _read_plain_keys(name: str, services: Model, report: Report) -> t.Iterator[ContainerConfig]:
    """Yield what each key sets whose value reaches the container as it is."""
    for place in keys.places({"services": {name: services[name]}}):
        option = keys.KEYS[place.key].option if place.key else ""
        if option in _SHARED and ":" in str(place.value):
            if option[2:] not in joined(name, services):
                hint = "write service:NAME for a service of this file"
                report.refuse(
                    place.path, f"{place.value} refers to a container that may run on another machine: {hint}"
                )
        elif option and (option, place.value) != ("--network", "bridge"):
            try:
                yield options.read_config(option, place.value)
            except ValueError as error:
                report.refuse(place.path, str(error))


def _ports(
    name: str, service: Model, on_machine: bool, report: Report
) -> tuple[list[str], list[Port], list[Description]]:
    """Return the ports of the machine that runs the service, those that docker chooses, and the ports of all machines.

    The last are entries of ``listen`` without ``service``.

    :param on_machine: whether all are of the first kind
    """
    ports: list[str] = []
    spans: list[Port] = []
    everywhere: list[Description] = []
    if service.get("ports") and service.get("network_mode") == "host":
        sentence = "ignored with network_mode host, so only the service's machine answers: remove one of the two"
        report.warn(f"services.{name}.ports", sentence)
        return ports, spans, everywhere
    if (count := len(service.get("ports") or ())) > PORTS_MAX:
        hint = f"publish at most {PORTS_MAX}, or use network_mode: host in their place"
        report.refuse(f"services.{name}.ports", f"{count} ports would each take sockets on every machine: {hint}")
        return ports, spans, everywhere
    for port in _join_families(service.get("ports") or []):
        address, published = str(port.get("host_ip") or ""), str(port.get("published") or "")
        container = f"{port['target']}/{port.get('protocol') or 'tcp'}".removesuffix("/tcp")
        before = f"[{address}]:" if ":" in address else f"{address}:" if address else ""
        chosen = Port(int(port["target"]), 0, address, port.get("protocol") or "tcp")
        if span := re.fullmatch("([0-9]+)-([0-9]+)", published):
            spans.append(replace(chosen, host=int(span[1]), last_choice=int(span[2])))
        elif not published.isdigit() or not int(published):
            if not address:
                # with its protocol it is open to all, even if it is announced too
                ports.append(container if "/" in container else f"{container}/tcp")
            else:
                spans.append(chosen)
        elif on_machine or port.get("mode") == "host" or chosen.protocol == "sctp" or address not in _EACH_HAS:
            ports.append(f"{before}{published}:{container}")
        else:
            own = {"address": address} if address else {}
            everywhere.append({"port": int(published), "target": chosen.target, "mode": chosen.protocol, **own})
    _refuse_twice(name, ports, everywhere, report)
    return ports, spans, everywhere


def _join_families(ports: list[Model]) -> list[Model]:
    """Return a service's ports with each that is given for both 0.0.0.0 and :: as one without an address."""
    of_ipv4, of_ipv6 = ([{**one, "host_ip": ""} for one in ports if one.get("host_ip") == any_] for any_ in _FAMILIES)
    both = [one for one in of_ipv4 if one in of_ipv6]
    return [one for one in ports if one.get("host_ip") not in _FAMILIES or {**one, "host_ip": ""} not in both] + both


def _refuse_twice(name: str, ports: list[str], everywhere: list[Description], report: Report) -> None:
    """One without an address has the port at all addresses."""
    matches = [match for text in ports if (match := PORT.fullmatch(text)) and match["host"]]
    taken = [(int(one["host"]), one["protocol"] or "tcp", (one["address"] or "").strip("[]")) for one in matches]
    taken += [(entry["port"], entry["mode"], entry.get("address", "")) for entry in everywhere]
    for one, other in itertools.combinations(taken, 2):
        if one[:2] == other[:2] and (one == other or "" in (one[2], other[2])):
            hint = "keep one entry (use !override if they come from different files)"
            report.refuse(f"services.{name}.ports", f"host port {one[0]} is published twice: {hint}")


def _resources(service: Model) -> tuple[Description, ContainerConfig]:
    """What fleet keeps free, and what the container gets at most, where that is not the same."""
    declared = (service.get("deploy") or {}).get("resources") or {}
    limits, kept = declared.get("limits") or {}, declared.get("reservations") or {}
    most = {
        "memory": limits.get("memory") or service.get("mem_limit"),
        "cpus": limits.get("cpus") or service.get("cpus"),
    }
    resources = {key: kept[key] for key in most if kept.get(key)}
    # what is kept free is a limit as well, unless another one follows
    other = {key: str(most[key] or 0) for key in most if most[key] != kept.get(key)}
    config = ContainerConfig(
        mem_limit=parse_size(other["memory"]) if "memory" in other else None,
        mem_reservation=parse_size(str(kept["memory"])) if kept.get("memory") else None,
        cpus=float(other["cpus"]) if "cpus" in other else None,
        pids_limit=limits.get("pids"),
    )
    return resources, merge_configs(config, options.read_config("--gpus", kept.get("devices") or []))


def _health(name: str, service: Model, report: Report) -> tuple[Description, ContainerConfig]:
    """Return the key ``health``, and the exact timing of the check."""
    check: Model = service.get("healthcheck") or {}
    test = check.get("test") or []
    if test == ["CMD-SHELL", "NONE"]:
        sentence = 'docker compose would run a program called NONE, but here it disables the check: write ["NONE"]'
        report.warn(f"services.{name}.healthcheck.test", sentence)
    if test in (["CMD"], ["CMD-SHELL"]):
        report.refuse(f"services.{name}.healthcheck.test", f"{test[0]} has no command: add it to the list")
        return {}, ContainerConfig()
    if check.get("disable") or test in (["NONE"], ["CMD-SHELL", "NONE"]):
        return {}, ContainerConfig(health_test=("NONE",))
    times = check.keys() & {"interval", "timeout", "start_period", "start_interval"}
    timing: Description = {f"health_{key}": parse_seconds(check[key].removeprefix("-")) for key in times}
    config = ContainerConfig(health_retries=check.get("retries"), **timing)
    if not test:
        return {}, config
    health = {"command": test[1] if test[0] == "CMD-SHELL" else test[1:]}
    # an x-flotilla start_timeout must not end a start within this period
    health |= {"start_period": options.seconds(check["start_period"])} if "start_period" in times else {}
    return health, merge_configs(_TIMING_OF_IMAGE, config)


def _start_timeout(service: Model) -> int | None:
    """Seconds for the pull and until docker calls the container unhealthy, where the usual ones are too few."""
    check: Model = service.get("healthcheck") or {}
    each = sum(options.seconds(check.get(key) or "") or _DOCKERS_SECONDS for key in ("interval", "timeout"))
    tries = int(check.get("retries") or _DOCKERS_RETRIES)
    seconds = _PULL_SECONDS + options.seconds(check.get("start_period") or "") + tries * each
    return seconds if seconds > _START_SECONDS else None


def _pull(policy: str) -> str:
    if policy in ("never", "always"):
        return policy
    return "always" if policy in ("daily", "weekly") or policy.startswith("every_") else ""


def read_retries(name: str, service: Model, report: Report) -> Retries | None:
    """Return the limit of a service's restarts. As with docker, 0 is none."""
    if (policy := (service.get("deploy") or {}).get("restart_policy")) is not None:
        key, most = "deploy.restart_policy.max_attempts", str(policy.get("max_attempts") or 0)
    else:
        key, most = "restart", str(service.get("restart") or "").partition(":")[2] or "0"
    if not re.fullmatch("[0-9]{1,9}", most):
        report.refuse(f"services.{name}.{key}", f'"{most}" is no number of retries: give one such as 3, or none')
        return None
    return Retries(int(most), options.seconds((policy or {}).get("window") or "")) if int(most) else None


def _restart(service: Model, once: bool) -> str:
    """When it is started again, "" when the file does not say so."""
    policy = (service.get("deploy") or {}).get("restart_policy")
    restart = str(service.get("restart") or "").partition(":")[0]
    if policy is not None:  # it wins over restart, as with docker compose
        restart = {"none": "no", "on-failure": "on-failure"}.get(policy.get("condition"), "always")
    if restart in ("always", "unless-stopped"):
        return "on-failure" if once else "always"
    return restart


def _constraints(name: str, placement: Model, report: Report) -> Description:
    """Where replicas may run."""
    path, metadata = f"services.{name}.deploy.placement", []
    hint = "label the machines (fleet_metadata), and write node.labels.KEY == VALUE"
    for text in placement.get("constraints") or []:
        if label := _LABEL.fullmatch(text):
            metadata.append(f"{label[1]}={label[2]}")
        elif _ROLE.fullmatch(text):
            report.warn(f"{path}.constraints", f'"{text}" is ignored, as machines have no roles: {hint}')
        elif not _LINUX.fullmatch(text):
            report.refuse(f"{path}.constraints", f'"{text}" is unsupported: {hint}')
    spread = [str(entry.get("spread")) for entry in placement.get("preferences") or []]
    if spread[1:]:
        report.warn(f"{path}.preferences", f"{spread[1]} is ignored, as only the first entry counts: remove the others")
    if spread and not spread[0].startswith("node.labels."):
        report.refuse(f"{path}.preferences", f'"{spread[0]}" is unsupported: write node.labels.KEY')
    constraints = {
        "metadata": metadata,
        "spread_by": "".join(spread[:1]).removeprefix("node.labels."),
        "max_per_machine": int(placement.get("max_replicas_per_node") or 0),
    }
    return {key: value for key, value in constraints.items() if value}
