# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs compose projects under docker compose and under the cluster, and records what is seen of their containers."""

import contextlib
import json
import shlex
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from flotilla.common.layout import REPLICA_DEFAULTS
from support import docker_compose, stand_in
from support.lab import CommandFailed, Lab
from support.project_folder import Project
from support.stand_in import Application, Json
from support.wait import wait

#: A container: its application, its service and its number.
Replica = tuple[str, ...]
#: By application, service, number, subject and moment.
Facts = dict[tuple[str, ...], Any]
_LABELS = [f"com.docker.compose.{key}" for key in ("project", "service", "container-number", "oneoff")]
_HOME, _SECONDS = "/srv/compose", 600
#: What differs by design: the image is pinned, systemd restarts, and the resolver is the cluster's.
_OURS = (
    *("Image", "RestartPolicy", "Dns"),
    *("AttachStdout", "AttachStderr", "Binds", "Mounts", "Volumes"),  # how a client asks; the mounts are compared
)
#: What the cluster chooses, unless the service has this key.
_OURS_WITHOUT = {"LogConfig": "logging", "MacAddress": "mac_address", "Hostname": "hostname"}
#: What a container is asked, in words that mean the same under docker and podman.
_QUESTIONS = {
    "starts": "cat /tmp/starts",
    "command": r"tr '\0' '|' </proc/1/cmdline | sed 's/^[^|]*init|/init|/'",
    "variables": "env | grep -Ev '^(HOSTNAME|TERM|container)=' | sort",
    "user": "id -u; id -G | xargs -n1 | sort -u; pwd",
    "rights": "test $(id -u) = 0 || grep -E '^(CapBnd|NoNewPrivs)' /proc/1/status",
    "limits": "test $(id -u) = 0 || { grep -E 'open files|core file' /proc/1/limits; cat /proc/1/oom_score_adj; }",
    "kernel": "for key in $sysctls; do sysctl $key; done; for path in $devices; do stat -c %t:%T $path; done",
    "masks": "grep -cE ' /proc/(sys|keys) ' /proc/mounts",
    "terminal": "readlink /proc/1/fd/1 | cut -c1-5",
    "hosts": 'for name in $hosts; do grep -w $name /etc/hosts; done; test -z "$hostname" || hostname',
    "network": "grep -cw eth0 /proc/net/dev",
    "peers": f"for name in $peers; do timeout 20 wget -qO/dev/null $name:{stand_in.PORT}; echo $name $?; done",
    "mounts": "for path in / $mounts; do awk -v p=$path '$2 == p {print p, substr($4,1,2)}' /proc/mounts; done",
    "sizes": 'for path in /dev/shm $mounts; do grep " $path " /proc/mounts | grep -oE "size=[0-9]{4}k"; done',
    "contents": "for path in $data; do find $path -type f -exec md5sum {} + | sort -k2; done",
    "owners": "for path in $data; do find $path -exec stat -c '%n %A %u:%g' {} + | sort; done",
}
_DOCKER_QUESTIONS = {
    "process": "grep -E '^(Cap|NoNewPrivs|Seccomp|Umask)' /proc/1/status; cat /proc/1/limits",
    "all mounts": "awk '$2 !~ /\\/(run|docker|flotilla|fleet)\\/./ {print $2, substr($4,1,2)}' /proc/mounts | sort -u",
}


def _is_proxied(port: Json) -> bool:
    """Whether the cluster publishes a port in place of the engine, so that only its answer can be compared."""
    return bool(port.get("published", "").isdigit() and port.get("mode") != "host")


def _describe_mounts(known: Json, service: Json) -> Iterator[str]:
    given = {one["target"].rstrip("/"): one for one in service.get("volumes", ())}
    for mount in (
        one for one in known["Mounts"] if one["Destination"] != "/etc/resolv.conf" and one["Type"] != "tmpfs"
    ):
        one = given.get(mount["Destination"], {})
        # where a machine keeps project files and anonymous volumes is placement
        is_named = one.get("source") and (one["type"] == "volume" or one["source"].startswith("/"))
        source = f"{mount['Source']} {mount['Propagation']}" if is_named else ""
        yield f"{mount['Destination']} {'rw' if mount['RW'] else 'ro'} {source}"


def _describe_in_engine(known: Json, service: Json, names: dict[str, str]) -> Json:
    """Return what ``docker inspect`` shows. ``names`` has the name of each container by its id."""
    ours = [*_OURS, *(field for field, key in _OURS_WITHOUT.items() if key not in service)]
    shown = {key: value for key, value in (known["Config"] | known["HostConfig"]).items() if value and key not in ours}
    labels = (key for key in shown["Labels"] if not key.startswith(("com.docker.compose.", "flotilla", "OBJECT_")))
    proxied = {f"{one['target']}/{one['protocol']}" for one in service.get("ports", ()) if _is_proxied(one)}
    for key in shown.keys() & {"NetworkMode", "PidMode", "IpcMode"}:
        shown[key] = names.get(shown[key].removeprefix("container:"), shown[key])
    return shown | {
        "Env": sorted(shown["Env"]),
        "ExposedPorts": sorted({one.removesuffix("/tcp") for one in shown.get("ExposedPorts", ())}),
        "ExtraHosts": sorted(shown.get("ExtraHosts", ())),
        "Labels": {key: shown["Labels"][key] for key in (*_LABELS, *labels)},
        "Mounts": sorted(_describe_mounts(known, service)),
        "NetworkMode": service.get("network_mode", "bridge") != "bridge" and shown["NetworkMode"],
        "PortBindings": {key: value for key, value in shown.get("PortBindings", {}).items() if key not in proxied},
        "StopTimeout": known["Config"].get("StopTimeout", 10),  # docker's default
        "Ulimits": sorted(map(str, shown.get("Ulimits", ()))),
    }


def _list_peers(application: Application, name: str) -> Iterator[str]:
    """Yield the names by which a service reaches running services, itself among them."""
    for other, service in application.services.items():
        shared = service.get("networks", {}).keys() & application.services[name].get("networks", {})
        for network in () if service["environment"]["STAND_IN_ENDS"] else shared:
            yield from (other, service.get("container_name", f"{application.name}-{other}-1"))
            yield from (service["networks"][network] or {}).get("aliases", ())


def _write_variables(application: Application, name: str) -> str:
    """Return the shell's assignments for the variables of the questions."""
    service = application.services[name]
    data = [one["target"] for one in application.list_data(name)]
    for kind, folder in (("configs", "/"), ("secrets", "/run/secrets/")):
        targets = (one.get("target", one["source"]) for one in service.get(kind, ()))
        data += [one if one.startswith("/") else folder + one for one in targets]
    mounts = [*(one["target"] for one in service.get("volumes", ())), *data, *service.get("tmpfs", ())]
    lists = {
        "data": data,
        "devices": [
            one["target"] if isinstance(one, dict) else one.split(":")[:2][-1] for one in service.get("devices", ())
        ],
        "hostname": [service.get("hostname", "")],
        "hosts": [one.partition("=")[0] for one in service.get("extra_hosts", ())],
        "mounts": [one.partition(":")[0].rstrip("/") for one in mounts],
        "peers": _list_peers(application, name),
        "sysctls": service.get("sysctls", ()),
    }
    return "".join(f"{key}={shlex.quote(' '.join(sorted({*words})))}\n" for key, words in lists.items())


class Observer:
    """Runs applications on one host. Unless ``both_docker``, it records only what podman can have in common with it."""

    def __init__(self, lab: Lab, host: str, applications: Sequence[Application], both_docker: bool = True) -> None:
        self._lab, self._host, self._both_docker = lab, host, both_docker
        self._applications = {one.name: one for one in applications}
        self.said: dict[str, str] = {}
        """By application, the output of ``flotilla up`` or the error of docker compose."""
        self._send("docker load", stand_in.build_image(applications, self._send("cat /bin/busybox", b"")))

    def _send(self, script: str, data: bytes) -> bytes:
        return subprocess.check_output([*self._lab.ssh(self._host), script], input=data)

    def _run(self, script: str) -> str:
        return self._lab.on(self._host, script)

    def _inspect_all(self) -> dict[Replica, Json]:
        found = json.loads(self._run("docker ps --all --quiet | xargs -r docker inspect") or "[]")
        keyed = {tuple(one["Config"]["Labels"].get(key) for key in _LABELS[:3]): one for one in found}
        return {replica: one for replica, one in keyed.items() if replica[0] in self._applications}

    def _find_service(self, replica: Replica) -> Json:
        return dict(self._applications[replica[0]].services[replica[1]])

    def _ask_inside(self, replica: Replica, container: str) -> dict[str, str]:
        questions = _QUESTIONS | (_DOCKER_QUESTIONS if self._both_docker else {})
        asked = _write_variables(self._applications[replica[0]], replica[1])
        asked += "".join(f"{{ {text}; }} 2>&1; echo =====\n" for text in questions.values())
        script = f"docker exec {container} {stand_in.SHELL} -c {shlex.quote(asked)}"
        of_tcp = (one for one in self._find_service(replica).get("ports", ()) if one["protocol"] == "tcp")
        for port in filter(_is_proxied, of_tcp):
            for address in ("127.0.0.1", self._lab.address(self._host)):
                script += f"; timeout 20 busybox wget -qO- {address}:{port['published']} || echo closed"
        return dict(zip([*questions, "ports"], self._run(script).split("=====\n"), strict=True))

    def _observe(self, moment: str, first: dict[Replica, Json]) -> Facts:
        seen, found = Facts(), self._inspect_all()
        names = {one["Id"]: one["Name"] for one in found.values()}
        for replica, known in found.items():
            facts = {
                "name": known["Name"].lstrip("/"),
                "state": known["State"]["Status"],
                "is kept": known["Id"] == first[replica]["Id"],
                "keeps its host name": known["Config"]["Hostname"] == first[replica]["Config"]["Hostname"],
                "Healthcheck": None if _has_no_check(known) else known["Config"]["Healthcheck"],
            }
            facts |= self._ask_inside(replica, known["Id"]) if known["State"]["Running"] else {}
            facts |= _describe_in_engine(known, self._find_service(replica), names) if self._both_docker else {}
            seen |= {(*replica, subject, moment): value for subject, value in facts.items()}
        return seen

    def _await_running(self, replicas: Sequence[Replica], before: dict[Replica, Json]) -> None:
        """Wait until these have started since ``before``, and are healthy, and no unit is still starting."""

        def is_up(known: Json, earlier: Json | None) -> bool:
            state = known["State"]
            is_slow = (known["Config"].get("Healthcheck") or {}).get("Interval", 0) > 60e9
            is_new = state["Running"] and (not earlier or state["StartedAt"] != earlier["State"]["StartedAt"])
            return bool(is_new and (_has_no_check(known) or is_slow or state["Health"]["Status"] == "healthy"))

        def check() -> bool:
            found = self._inspect_all()
            late = [one for one in replicas if one not in found or not is_up(found[one], before.get(one))]
            assert not late, late
            return not self._run("systemctl list-units --no-legend --state=activating '*@*.service'")

        wait("all containers", _SECONDS, check, pause=1 + len(replicas) / 10)

    def _observe_life(self, is_compose: bool) -> Facts:
        """Return what is seen of all containers at first, after a crash and after a reboot."""
        first = self._inspect_all()
        assert first, self.said
        lasting = [one for one in first if not self._find_service(one)["environment"]["STAND_IN_ENDS"]]
        policy = {one: self._find_service(one).get("restart") for one in lasting}
        restarted = [one for one in lasting if policy[one] != "no"]
        # By design the cluster also restarts a service without the key restart. With docker compose its user has to.
        by_hand = " ".join(first[one]["Id"] for one in restarted if is_compose and not policy[one])
        self._await_running(lasting, {})
        seen = self._observe("start", first)
        for moment in ("crash", "reboot"):
            before = self._inspect_all()
            if moment == "crash":
                self._run(f"kill -KILL {' '.join(str(before[one]['State']['Pid']) for one in lasting)}")
            else:
                self._lab.stop(self._host)
                self._lab.revive()
            if by_hand:
                self._run(f"docker wait {by_hand} && docker start {by_hand}")
            self._await_running(restarted, before)
            seen |= self._observe(moment, first)
        return seen

    def observe_compose(self) -> Facts:
        """Return what is seen under docker compose, and remove all that it has made.

        Nothing is seen of an application that docker compose cannot start.
        """

        def compose(one: Application, words: str) -> None:
            try:
                self._run(f"cd {_HOME}/{one.name} && ../.compose -p {one.name} {shlex.join(one.options)} {words}")
            except CommandFailed as error:
                self.said[one.name] = str(error)
                self._applications.pop(one.name, None)

        self._send(f"install -D /dev/stdin {_HOME}/.compose", (docker_compose.folder() / "docker-compose").read_bytes())
        # docker would give a subnet that one file asks for to another
        ordered = sorted(self._applications.values(), key=lambda one: "subnet" not in str(one.model.get("networks")))
        with contextlib.ExitStack() as stack, ThreadPoolExecutor(6) as pool:
            stack.callback(self._run, f"rm -r {_HOME}")
            for one in ordered:
                packed = subprocess.check_output(["tar", "-c", one.name], cwd=one.folder.parent)
                self._send(f"tar -x --numeric-owner -C {_HOME}", packed)
                stack.callback(compose, one, "down --volumes")
                compose(one, "create")
            list(pool.map(lambda one: compose(one, "up --detach"), ordered))
            return self._observe_life(is_compose=True)

    def observe_cluster(self) -> Facts:
        """Return what is seen under the cluster; nothing of an application for which ``flotilla up`` fails."""

        def deploy(one: Application) -> str:
            return Project(self._lab, one.folder, one.name).flotilla(*one.options, "up", "--monitor=0", fails=None)

        # docker compose has run under the role's no-new-privileges, so replicas must not have that lifted
        self._run(f"test ! -e {REPLICA_DEFAULTS} || mv {REPLICA_DEFAULTS} {REPLICA_DEFAULTS}.aside")
        try:
            self.said |= {name: deploy(one) for name, one in self._applications.items()}
            return self._observe_life(is_compose=False)
        finally:
            self._run(f"test ! -e {REPLICA_DEFAULTS}.aside || mv {REPLICA_DEFAULTS}.aside {REPLICA_DEFAULTS}")


def keep_portable(facts: Facts) -> Facts:
    """Return those facts of docker that podman can have in common with it."""
    subjects = {"name", "state", "is kept", "keeps its host name", "Healthcheck", "ports", *_QUESTIONS}
    kept = {key: value for key, value in facts.items() if key[3] in subjects}
    # only docker shows the settings of a check that is switched off
    checks = (key for key in kept if key[3] == "Healthcheck")
    return kept | {key: None for key in checks if _has_no_check({"Config": {"Healthcheck": kept[key]}})}


def _has_no_check(known: Json) -> bool:
    return (known["Config"].get("Healthcheck") or {}).get("Test") in (None, ["NONE"])


def _subtract(one: Any, other: Any) -> Any:
    """Return the lines or items of one value that another lacks; all of it if they differ otherwise."""
    own, others = (value.splitlines() if isinstance(value, str) else value for value in (one, other))
    are_lists = isinstance(own, list) and isinstance(others, list) and {*map(str, own)} != {*map(str, others)}
    return [item for item in own if item not in others] if are_lists else one


def list_differences(application: str, ours: Facts, theirs: Facts) -> list[str]:
    """Return a line for each subject in which a container differs, which begins with the name of its service."""
    lines: dict[tuple[str, ...], str] = {}
    for key in (one for one in theirs | ours if one[0] == application and ours.get(one) != theirs.get(one)):
        here, there = ours.get(key), theirs.get(key)
        values = f"{_subtract(here, there)!r}, with docker compose {_subtract(there, here)!r}"
        lines.setdefault(key[:-1], f"{key[1]} {key[2]}, {key[3]} after the {key[4]}: {values}")
    return sorted(lines.values())
