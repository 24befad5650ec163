# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One file under real docker compose and under the cluster: the engine shows the same, and containers see the same."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

import yaml
from support import docker_compose
from support.on_one_host import Project
from support.wait import wait

SHAPES = yaml.safe_load(Path(__file__).with_name("shapes.yaml").read_text())
CONTAINERS = [one.get("container_name", f"shop-{name}-1") for name, one in SHAPES["services"].items()]
VARIABLES = "TOKEN='50% $secret'\n"
#: What differs by design: the image is pinned, systemd restarts and logs, and the network is the cluster's.
OURS = (
    *("Image", "RestartPolicy", "LogConfig", "NetworkMode", "Dns", "MacAddress"),
    *("AttachStdout", "AttachStderr", "Binds", "Mounts", "Volumes"),  # how a client asks; the mounts are compared
)
COMPOSE_LABELS = [f"com.docker.compose.{key}" for key in ("project", "service", "oneoff", "container-number")]
#: What a container is asked, in words that mean the same under docker and podman.
QUESTIONS = {
    "starts": "cat /tmp/starts",
    "command": r"tr '\0' '|' </proc/1/cmdline | sed 's/^[^|]*init|/init|/'",
    "variables": "env | grep -Ev '^(HOSTNAME|TERM|container)=' | sort",
    "user": "id -u; id -G | xargs -n1 | sort -u; pwd",
    "rights": "test $(id -u) = 0 || grep -E '^(CapBnd|NoNewPrivs)' /proc/1/status",
    "limits": "test $(id -u) = 0 || { grep -E 'open files|core file' /proc/1/limits; cat /proc/1/oom_score_adj; }",
    "kernel": "cat /proc/sys/net/ipv4/tcp_keepalive_time; test ! -c /dev/nothing || echo device",
    "terminal": "readlink /proc/1/fd/1 | cut -c1-5",
    "hosts": "grep example /etc/hosts; hostname | grep front; grep -c eth /proc/net/dev",
    "mounts": r"""awk '$2 ~ /^\/(data|same|memory|os|www|scratch)?$/ {print $2,substr($4,1,2)}' /proc/mounts | sort""",
    "sizes": "grep -E ' /(memory|scratch|dev/shm) ' /proc/mounts | grep -oE 'size=[0-9]{4}k' | sort",
}


def describe_in_engine(project: Project, container: str) -> dict[str, Any]:
    known = project.inspect(container)
    shown = {key: value for key, value in (known["Config"] | known["HostConfig"]).items() if value and key not in OURS}
    labels = (key for key in shown["Labels"] if not key.startswith(("com.docker.compose.", "flotilla", "OBJECT_")))
    mounts = (one for one in known["Mounts"] if one["Destination"] != "/etc/resolv.conf")
    return shown | {
        "Env": sorted(shown["Env"]),
        "Ulimits": sorted(map(str, shown.get("Ulimits", ()))),
        "Labels": {key: shown["Labels"][key] for key in (*COMPOSE_LABELS, *labels)},
        "Hostname": "" if shown["Hostname"] in (container, known["Id"][:12]) else shown["Hostname"],
        "Mounts": sorted((one["Source"], one["Destination"], one["RW"]) for one in mounts),
    }


def describe_inside(project: Project, container: str) -> dict[str, str]:
    asked = "".join(f"{{ {text}; }} 2>&1; echo =====\n" for text in QUESTIONS.values())
    answers = project.lab.on(project.host, f"docker exec -i {container} sh", stdin=asked).split("=====\n")
    return dict(zip(QUESTIONS, answers[:-1], strict=True))


def observe_life(project: Project, with_engine: bool) -> dict[tuple[str, str, str], Any]:
    """Return what is seen of all containers at first, after a crash and after a reboot."""
    seen, lab = {}, project.lab
    first = {name: project.inspect(name)["Id"] for name in CONTAINERS}
    for moment in ("start", "crash", "reboot"):
        for name in CONTAINERS if moment == "crash" else ():
            project.crash(name)
        if moment == "reboot":
            lab.stop(project.host)
            lab.revive()
        wait("all containers", 180, lambda: {*CONTAINERS} <= {*project.on("docker ps --format={{.Names}}").split()})
        wait("a health check", 60, lambda: project.inspect("front")["State"]["Health"]["Status"] == "healthy")
        for name in CONTAINERS:
            facts = {**describe_inside(project, name), "is kept": project.inspect(name)["Id"] == first[name]}
            facts |= describe_in_engine(project, name) if with_engine else {}
            seen |= {(moment, name, key): value for key, value in facts.items()}
    return seen


def test_replicas_are_what_docker_compose_makes(project: Project, tmp_path: Path) -> None:
    lab = project.lab
    plain, is_docker = Project(lab, tmp_path / "plain", lab.hosts[0]), project.host == lab.hosts[0]
    with (docker_compose.folder() / "docker-compose").open("rb") as program:
        subprocess.run([*lab.ssh(plain.host), "install -D /dev/stdin shop/compose"], stdin=program, check=True)
    lab.on(plain.host, "cat >shop/compose.yaml", stdin=json.dumps(SHAPES))
    lab.on(plain.host, "cat >shop/.env", stdin=VARIABLES)
    try:
        plain.on("cd shop && ./compose up --detach")
        theirs = observe_life(plain, is_docker)
    finally:
        plain.on("cd shop && ./compose down --volumes && rm -r ../shop")
    project.write({".env": VARIABLES})
    project.describe(SHAPES["services"], volumes=SHAPES["volumes"])
    project.up()
    ours = observe_life(project, is_docker)
    assert theirs["reboot", "shop-plain-1", "starts"] == "started\n" * 3
    pairs = {key: (ours.get(key), theirs.get(key)) for key in sorted({*ours, *theirs})}
    assert {key: pair for key, pair in pairs.items() if pair[0] != pair[1]} == {}
