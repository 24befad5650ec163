# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What becomes of each key of a compose file. ``make docs`` writes docs/from-compose.md from this table."""

from __future__ import annotations

import typing as t


class Key(t.NamedTuple):
    """How one key of a compose file is handled.

    :ivar text: how it differs from docker compose, in Markdown, "" if it does not or the page says so elsewhere; of one
        that is refused, what to do instead
    :ivar option: the option of ``docker run`` that takes its value as it is, "" for none
    :ivar ignored: whether it has no effect here, and gets a warning with ``text`` as the reason
    :ivar harmless: the values for which such a key gets no warning, as they ask for what happens anyway
    """

    text: str = ""
    option: str = ""
    refused: bool = False
    ignored: bool = False
    harmless: tuple[object, ...] = ()


def _option(name: str, text: str = "") -> Key:
    return Key(text, name)


def _refused(hint: str) -> Key:
    return Key(hint, refused=True)


def _ignored(reason: str, *harmless: object) -> Key:
    return Key(reason, ignored=True, harmless=({}, *harmless))


_ONE_BRIDGE = "all networks share one bridge of the cluster"
_NO_LABELS = _ignored("volumes get no labels")
_NO_DRIVER_OPTIONS = _ignored("the driver gets no options")
_ROLLED_BACK = "a release in which a replica fails is rolled back as a whole"
_RESOLVED = Key()  # by docker compose
_WINDOWS = _refused("remove it (Windows only)")
_HOOK = _refused("move the command to the image's entrypoint, or to a separate service that others depend on")
_ADDRESS = Key(
    "no effect, with a warning: the service's name leads to a fixed address. Refused if a service's settings or files"
    " hold the address, or the network has no `ipam`"
)

#: The keys of ``build`` that are options of ``docker build``; that have no effect, and why; and that are refused.
BUILD_OPTIONS = {
    "args": "--build-arg",
    "extra_hosts": "--add-host",
    "labels": "--label",
    "network": "--network",
    "no_cache": "--no-cache",
    "no_cache_filter": "--no-cache-filter",
    "platforms": "--platform",
    "pull": "--pull",
    "shm_size": "--shm-size",
    "target": "--target",
    "ulimits": "--ulimit",
}
BUILD_IGNORED = {
    **dict.fromkeys(("cache_from", "cache_to"), "the machine that builds keeps its own cache"),
    **dict.fromkeys(("provenance", "sbom", "tags"), "the image is pushed to no registry"),
}
BUILD_REFUSED = {
    **dict.fromkeys(("entitlements", "privileged"), "build the image yourself and set only `image`"),
    "isolation": _WINDOWS.text,
    "ssh": "give the key in `build.secrets`, or build the image yourself and set only `image`",
}
_BUILD_TEXTS = {
    **dict.fromkeys(BUILD_OPTIONS, ""),
    **dict.fromkeys(BUILD_IGNORED, "no effect, with a warning"),
    **dict.fromkeys(BUILD_REFUSED, "**refused** if the image is built"),
    "additional_contexts": "not with docker 20.10. `service:NAME` is refused",
    "context": "a folder, not a URL",
    "platforms": "only one is built: the service's `platform`, or that of the machine",
    "secrets": "the cluster does not store them",
}

#: "*" stands for a name. A key that is not listed goes with the one above it.
KEYS: dict[str, Key] = {
    "name": Key(),
    "version": Key("no effect"),
    "include": _RESOLVED,
    "jobs.*": Key("a service with [`schedule`](jobs.md)"),
    "models.*": _refused("run the model as a service"),
    "networks.*": Key(),
    "networks.*.attachable": _ignored("only services and `flotilla run` can join a network", False),
    "networks.*.driver": Key("`bridge` or `overlay`. `macvlan` and `ipvlan` are refused, and others get a warning"),
    "networks.*.driver_opts": _ignored(_ONE_BRIDGE),
    "networks.*.enable_ipv4": _ignored("containers always have IPv4", True),
    "networks.*.ipam.driver": _ignored("containers have addresses of the cluster", "default"),
    "networks.*.labels": _ignored(_ONE_BRIDGE),
    "networks.*.enable_ipv6": Key("no effect, with a warning"),
    "networks.*.external": Key(),
    "networks.*.internal": Key(),
    "networks.*.ipam": Key("no effect, with a warning"),
    "volumes.*": Key(),
    "volumes.*.driver": Key("has to be on the machines"),
    "volumes.*.driver_opts": Key(),
    "volumes.*.external": Key(
        "refused at the first deployment unless a machine has the volume; the service goes there"
    ),
    "volumes.*.labels": _NO_LABELS,
    "configs.*": Key(),
    "configs.*.external": Key("the value of that name from `flotilla secret set`"),
    "configs.*.labels": Key("no effect"),
    "configs.*.template_driver": _refused("provide the rendered content instead"),
    "secrets.*": Key(),
    "secrets.*.driver": _refused("use `file` or `environment`"),
    "secrets.*.external": Key("the value of that name from `flotilla secret set`"),
    "secrets.*.labels": Key("no effect"),
    "secrets.*.template_driver": _refused("provide the rendered content instead"),
    "services.*.annotations": _option("--annotation", "needs docker 24 or podman 5"),
    "services.*.attach": Key("no effect"),
    "services.*.blkio_config.weight": _option("--blkio-weight"),
    "services.*.blkio_config.weight_device": _option("--blkio-weight-device"),
    "services.*.blkio_config.device_read_bps": _option("--device-read-bps"),
    "services.*.blkio_config.device_read_iops": _option("--device-read-iops"),
    "services.*.blkio_config.device_write_bps": _option("--device-write-bps"),
    "services.*.blkio_config.device_write_iops": _option("--device-write-iops"),
    "services.*.build": Key(),
    **{f"services.*.build.{key}": Key(text) for key, text in sorted(_BUILD_TEXTS.items())},
    "services.*.cap_add": _option("--cap-add"),
    "services.*.cap_drop": _option("--cap-drop"),
    "services.*.cgroup": _option("--cgroupns"),
    "services.*.cgroup_parent": _option("--cgroup-parent"),
    "services.*.command": Key(),
    "services.*.configs": Key(),
    "services.*.container_name": _option("--name"),
    "services.*.cpu_count": _WINDOWS,
    "services.*.cpu_percent": _WINDOWS,
    "services.*.cpu_period": _option("--cpu-period"),
    "services.*.cpu_quota": _option("--cpu-quota"),
    "services.*.cpu_rt_period": _option("--cpu-rt-period"),
    "services.*.cpu_rt_runtime": _option("--cpu-rt-runtime"),
    "services.*.cpu_shares": _option("--cpu-shares"),
    "services.*.cpus": Key(),
    "services.*.cpuset": _option("--cpuset-cpus"),
    "services.*.credential_spec": _WINDOWS,
    "services.*.depends_on": Key(),
    "services.*.depends_on.*.restart": _ignored("it keeps running while the other one is updated", False),
    "services.*.depends_on.*.condition": Key(),
    "services.*.deploy.endpoint_mode": Key(),
    "services.*.deploy.labels": _option("--label", "become labels of its containers, unlike in Swarm"),
    "services.*.deploy.mode": Key("`global` runs on each machine; `replicated-job` and `global-job` run once"),
    "services.*.deploy.placement.constraints": Key(
        "`node.labels.KEY == VALUE` is metadata of machines. `node.platform.os == linux` always holds, `node.role` has"
        " no effect, with a warning, and others are refused"
    ),
    "services.*.deploy.placement.max_replicas_per_node": Key(),
    "services.*.deploy.placement.preferences": Key("only the first counts, which spreads by a label"),
    "services.*.deploy.replicas": Key(),
    "services.*.deploy.resources.limits": Key(),
    "services.*.deploy.resources.reservations": Key("are reserved on its machine"),
    "services.*.deploy.resources.reservations.devices": Key(),
    "services.*.deploy.resources.reservations.devices.options": _NO_DRIVER_OPTIONS,
    "services.*.deploy.resources.reservations.generic_resources": _refused(
        "label the machines that have the resource, and require the label in `deploy.placement.constraints`"
    ),
    "services.*.deploy.restart_policy": Key("see [restarts](replicas.md#restarts)"),
    "services.*.deploy.restart_policy.delay": _ignored("the pause grows from a second to half a minute"),
    "services.*.deploy.rollback_config": _ignored(_ROLLED_BACK),
    "services.*.deploy.update_config.delay": _ignored("the next replica is updated as soon as one is up", "0s"),
    "services.*.deploy.update_config.failure_action": _ignored(_ROLLED_BACK, "rollback"),
    "services.*.deploy.update_config.max_failure_ratio": _ignored(_ROLLED_BACK, 0),
    "services.*.deploy.update_config.monitor": Key("the length of [the watch](flotilla.md#releases)"),
    "services.*.deploy.update_config.order": Key("see [updates](replicas.md#updates)"),
    "services.*.deploy.update_config.parallelism": Key(),
    "services.*.develop": Key("no effect"),
    "services.*.device_cgroup_rules": _option("--device-cgroup-rule"),
    "services.*.devices": _option("--device"),
    "services.*.dns": _option("--dns"),
    "services.*.dns_opt": _option("--dns-option"),
    "services.*.dns_search": _option("--dns-search"),
    "services.*.domainname": _option("--domainname"),
    "services.*.entrypoint": Key(),
    "services.*.env_file": _RESOLVED,
    "services.*.environment": Key(),
    "services.*.expose": _option("--expose", "tells a route the port"),
    "services.*.extends": _RESOLVED,
    "services.*.external_links": _refused(
        "share an external network, or list the service in `uses` under `x-flotilla`"
    ),
    "services.*.extra_hosts": _option("--add-host"),
    "services.*.gpus": _option("--gpus"),
    "services.*.gpus.options": _NO_DRIVER_OPTIONS,
    "services.*.group_add": _option("--group-add"),
    "services.*.healthcheck": Key(),
    "services.*.healthcheck.disable": Key(),
    "services.*.healthcheck.start_interval": Key(
        "needs docker 25. With any engine a check runs at least every five seconds until it has passed"
    ),
    "services.*.healthcheck.start_period": Key(),
    "services.*.hostname": _option("--hostname"),
    "services.*.image": Key(),
    "services.*.init": _option("--init"),
    "services.*.ipc": _option("--ipc"),
    "services.*.isolation": _WINDOWS,
    "services.*.label_file": _RESOLVED,
    "services.*.labels": _option("--label"),
    "services.*.links": Key(),
    "services.*.logging.driver": _option("--log-driver"),
    "services.*.logging.options": _option("--log-opt"),
    "services.*.mac_address": _option("--mac-address"),
    "services.*.mem_limit": Key(),
    "services.*.mem_reservation": _option("--memory-reservation"),
    "services.*.mem_swappiness": _option("--memory-swappiness"),
    "services.*.memswap_limit": _option("--memory-swap"),
    "services.*.models": _refused("run the model as a service"),
    "services.*.network_mode": _option("--network", "with `host`, `ports` have no effect, with a warning"),
    "services.*.networks": Key(),
    "services.*.networks.*.aliases": Key(),
    "services.*.networks.*.driver_opts": _refused("remove it, since all networks share one bridge"),
    "services.*.networks.*.gw_priority": _ignored(_ONE_BRIDGE, 0),
    "services.*.networks.*.interface_name": _refused("remove it, since all networks share one bridge"),
    "services.*.networks.*.ipv4_address": _ADDRESS,
    "services.*.networks.*.ipv6_address": _ADDRESS,
    "services.*.networks.*.link_local_ips": _refused("remove it, and use the service's name in place of the address"),
    "services.*.networks.*.mac_address": _refused("set `mac_address` on the service itself"),
    "services.*.networks.*.priority": _ignored(_ONE_BRIDGE, 0),
    "services.*.networks.*.use_service_name_alias": _ignored("a service has its name in all its networks", True),
    "services.*.oom_kill_disable": _option("--oom-kill-disable"),
    "services.*.oom_score_adj": _option("--oom-score-adj"),
    "services.*.pid": _option("--pid"),
    "services.*.pids_limit": _option("--pids-limit"),
    "services.*.platform": _option("--platform"),
    "services.*.ports": Key(),
    "services.*.ports.mode": Key(),
    "services.*.post_start": _HOOK,
    "services.*.pre_start": _HOOK,
    "services.*.pre_stop": _HOOK,
    "services.*.privileged": _option("--privileged"),
    "services.*.profiles": Key("services whose profile is off stay as they run"),
    "services.*.provider": _refused("run the provided resource as a service"),
    "services.*.pull_policy": Key("a value that asks for a pull at times means `always`"),
    "services.*.pull_refresh_after": _ignored("only `pull_policy` decides when an image is pulled"),
    "services.*.read_only": _option("--read-only"),
    "services.*.restart": Key("see [restarts](replicas.md#restarts)"),
    "services.*.runtime": _option("--runtime"),
    "services.*.scale": Key(),
    "services.*.secrets": Key(),
    "services.*.security_opt": _option("--security-opt", "a seccomp profile is an absolute path on the machines"),
    "services.*.shm_size": _option("--shm-size"),
    "services.*.stdin_open": _option("--interactive"),
    "services.*.stop_grace_period": Key(),
    "services.*.stop_signal": _option("--stop-signal"),
    "services.*.storage_opt": _option("--storage-opt"),
    "services.*.sysctls": _option("--sysctl"),
    "services.*.tmpfs": _option("--tmpfs"),
    "services.*.tty": _option("--tty"),
    "services.*.ulimits": _option("--ulimit"),
    "services.*.umask": _refused("set it in the image's entrypoint"),
    "services.*.use_api_socket": _refused("mount `/var/run/docker.sock`"),
    "services.*.user": _option("--user"),
    "services.*.userns_mode": _option("--userns"),
    "services.*.uts": _option("--uts"),
    "services.*.volumes": Key(),
    "services.*.volumes.bind.create_host_path": Key(
        "`false` refuses a missing `./path`, and keeps the service on machines that have a `/path`"
    ),
    "services.*.volumes.bind.recursive": _refused("remove it"),
    "services.*.volumes.consistency": Key("no effect"),
    "services.*.volumes.image": _refused("copy the files into the service's image with `build`"),
    "services.*.volumes.volume.labels": _NO_LABELS,
    "services.*.volumes.volume.subpath": _refused("mount the whole volume, or use two"),
    "services.*.volumes_from": _refused("give both services the same `volumes`"),
    "services.*.working_dir": _option("--workdir"),
}


#: Keys that have listed ones below them.
_ABOVE = {".".join(words[:count]) for words in (key.split(".") for key in KEYS) for count in range(len(words))}


def above(pattern: str) -> str:
    """Return the entry of ``KEYS`` that covers a key, which may be a parent of it; "" if there is none."""
    while pattern and pattern not in KEYS:
        pattern = pattern.rpartition(".")[0]
    return pattern


class Place(t.NamedTuple):
    """A value of a model: its path there, the listed key that counts for it ("" for none), and itself."""

    path: str
    key: str
    value: t.Any


def places(value: t.Any, path: str = "", pattern: str = "") -> t.Iterator[Place]:
    """Yield each value that is set in a model, with its path and the entry of ``KEYS`` that covers it."""
    if value is None or pattern.rpartition(".")[2].startswith("x-"):
        return
    # an option takes its key's value as a whole
    if pattern in KEYS or not (pattern in _ABOVE or KEYS.get(above(pattern), Key()).option):
        yield Place(path, above(pattern), value)
    if pattern not in _ABOVE:
        return
    for item in value if isinstance(value, list) else [value]:
        for name, inner in item.items() if isinstance(item, dict) else ():
            below = [f"{pattern}.{word}".lstrip(".") for word in (str(name), "*")]
            named = next((key for key in below if key in KEYS or key in _ABOVE), below[0])
            yield from places(inner, f"{path}.{name}".lstrip("."), named)
