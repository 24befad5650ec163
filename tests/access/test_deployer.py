# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A user without root or ssh, who has a key for one application, on machines with docker and podman."""

import json
import shutil
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import requests
from support import restored
from support.commands import ROOT
from support.lab import Lab, unchanged
from support.on_one_host import script
from support.project_folder import Project
from support.road.user import User, create_user
from support.shared import shared
from support.wait import wait

EXAMPLE = ROOT / "examples/project"
IDLE = "while :; do sleep 1 & wait; done"


@dataclass
class Team:
    """``admin`` has the application bank, and ``user`` the keys of ``examples/project``."""

    lab: Lab
    admin: Project
    user: User

    def flotilla(self, *words: str, key: str = "production", fails: bool = False) -> str:
        text = (self.lab.folder / f"keys/{key}.key").read_text()
        holder = replace(self.user, environment={**self.user.environment, "FLEETCTL_ACCESS_KEY": text})
        return holder.run("flotilla", *words, cwd=self.user.home / "shop", fails=fails)

    def write(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            self.user.write(self.user.home / "shop" / name, text)

    def describe(self, web: dict[str, Any], **more: Any) -> None:
        self.write({"compose.yaml": json.dumps({"services": {"web": web}, **more})})


def keep_list(lab: Lab) -> str:
    return lab.play(EXAMPLE / "access.yml", access_expires="2099-12-31", access_directory=str(lab.folder / "keys"))


@shared
def team(folder: Path) -> Iterator[Team]:
    with restored.restore(folder, restored.set_up_with_podman_on_the_third) as lab, create_user() as user:
        admin = Project(lab, folder / "bank", "bank")
        assert "fleet_listen" in admin.flotilla("access", "add", "early", "--role=view", fails=True)
        lab.play("site.yml", fleet_listen="0.0.0.0:49153")
        admin.flotilla("secret", "set", "WORD=canary-canary")
        vault = script(
            "echo $WORD >/data/word; echo $WORD; exec httpd -f -p 80 -h /data", environment={"WORD": "$WORD"}
        )
        admin.write(
            {
                "compose.yaml": json.dumps(
                    {"services": {"vault": {**vault, "volumes": ["data:/data"]}}, "volumes": {"data": {}}}
                )
            }
        )
        admin.up()
        keep_list(lab)
        shutil.copytree(EXAMPLE / "shop", user.home / "shop")
        user.own(user.home / "shop")
        yield Team(lab, admin, user)


@pytest.mark.fresh(read_only=True)
def test_the_list_of_the_example_is_kept(team: Team) -> None:
    assert unchanged(keep_list(team.lab))
    assert (team.lab.folder / "keys/previews.key").stat().st_mode & 0o077 == 0


def test_the_example_deploys_production_and_previews_of_staging(team: Team) -> None:
    team.write({"compose.yaml": (EXAMPLE / "shop/compose.yaml").read_text()})
    staging = Project(team.lab, team.lab.folder / "staging", "staging")
    staging.write({"compose.yaml": (EXAMPLE / "shop/compose.yaml").read_text(), ".env": "SHOP_PORT=8081"})
    staging.flotilla("secret", "set", "--generate", "SHOP_PASSWORD")
    staging.up()
    team.flotilla("secret", "set", "--generate", "SHOP_PASSWORD")
    assert "answers" in team.flotilla("up", "--monitor=0")
    assert "Welcome" in team.lab.get(8080)
    team.flotilla("down", "--volumes", "--yes")  # what the next tests deploy listens nowhere, and mounts nothing

    team.admin.flotilla("access", "limit", "pr-*", "memory=0", "cpus=0")  # local hosts lack those controllers
    preview = ("-p", "pr-7", "up", "--monitor=0", "--for=14d", "--host=pr-7.preview.example")
    assert "clone=shop" in team.flotilla(*preview, "--clone=shop", key="previews", fails=True)
    team.flotilla(*preview, "--clone=staging", key="previews")
    page = requests.get(f"http://{team.lab.addresses[0]}/", headers={"Host": "pr-7.preview.example"}, timeout=30)
    assert "Welcome" in page.text
    assert "replicas=3" in team.flotilla("-p", "pr-7", "scale", "web=4", key="previews", fails=True)
    team.flotilla("-p", "pr-7", "down", "--yes", key="previews")
    assert "pr-7" not in team.admin.flotilla("ls")


@pytest.mark.parametrize("number", [0, 2], ids=["docker", "podman"])
def test_a_build_and_its_labels_give_nothing_of_others(team: Team, number: int) -> None:
    host, others = team.lab.hosts[number], team.lab.others(team.lab.hosts[number])
    team.lab.fleetctl(
        f"drain --no-block --keep-volumes {' '.join(others)}"
    )  # the first machine that is not drained builds
    try:
        labels = "LABEL flotilla.unit=bank-vault@1.service flotilla.service=bank-vault flotilla.joins=a"
        web = {**script(IDLE), "build": "."}
        del web["image"]
        step = f"readlink /proc/self/ns/net >/net; echo {host} >/host"
        team.write({"Dockerfile": f"FROM flotilla/busybox:1\n{labels}\nRUN {step}"})
        team.describe(web)
        team.flotilla("up", "--monitor=0")
        assert team.flotilla("exec", "web", "cat", "/net") != team.lab.on(host, "readlink /proc/self/ns/net")
        assert team.flotilla("run", "web", "cat", "/host") == f"{host}\n"
        known = json.loads(team.lab.on(host, "docker inspect --type=container shop-web-1"))[0]["Config"]["Labels"]
        assert (known["flotilla.unit"], known["flotilla.service"], known["flotilla.joins"]) == (
            "shop-web@1.service",
            "shop-web",
            "",
        )
        assert "flotilla_build" not in team.lab.on(host, "nft list tables")

        team.write({"Dockerfile": "FROM bank-vault:flotilla-0"})
        assert "image=bank-vault:flotilla-0" in team.flotilla("build", fails=True)
        wait("its entry", 30, lambda: "needs a grant" in team.lab.on(host, "flotilla audit -p shop --tail=1"))
        team.describe({**web, "build": {"context": ".", "network": "host"}})
        assert "build.network" in team.flotilla("build", fails=True)
    finally:
        team.lab.fleetctl(f"undrain {' '.join(others)}")


def test_volumes_without_a_record_stay_with_their_application(team: Team) -> None:
    """Those of a global service have none. It runs on docker and on podman."""
    web = {**script(f"echo >>/data/starts; {IDLE}"), "volumes": ["all:/data"], "deploy": {"mode": "global"}}
    team.describe(web, volumes={"all": {}})
    for _count in range(2):
        team.flotilla("up", "--monitor=0")
        team.flotilla("down")
    assert team.flotilla("volume", "ls").count("shop_all") == len(team.lab.hosts)
    team.flotilla("up", "--monitor=0")
    team.flotilla("down", "--volumes", "--yes")
    team.lab.on(team.lab.hosts[0], "docker volume create shop_all")
    assert "volume=shop_all" in team.flotilla("up", fails=True)
    team.lab.on(team.lab.hosts[0], "docker volume rm shop_all")


#: The rows of what once gave a deployer root or the data of others, each with the grant that it needs now.
ROWS: list[tuple[dict[str, Any], dict[str, Any], str]] = [
    *(({key: "host"}, {}, key) for key in ("pid", "ipc", "uts", "cgroup", "userns_mode", "network_mode")),
    *(({key: "other"}, {}, key) for key in ("cgroup_parent", "runtime")),
    ({"privileged": True}, {}, "privileged"),
    ({"cap_add": ["SYS_ADMIN"]}, {}, "cap_add=SYS_ADMIN"),
    ({"devices": ["/dev/null:/dev/a"], "device_cgroup_rules": ["c 1:3 r"]}, {}, "device_cgroup_rules"),
    ({"security_opt": ["seccomp=unconfined"]}, {}, "security_opt"),
    ({"logging": {"driver": "syslog"}}, {}, "log_driver=syslog"),
    ({"volumes": ["/srv:/a"]}, {}, "path=/srv"),
    ({"volumes": ["/run/fleet/files/bank:/a:ro"]}, {}, "path=/run/fleet/files/bank:ro"),
    ({"volumes": ["aa:/a"]}, {"volumes": {"aa": {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}}}}, "driver_opts"),
    ({"volumes": ["aa:/a"]}, {"volumes": {"aa": {"name": "bank_data", "external": True}}}, "volume=bank_data"),
    ({"networks": ["a"]}, {"networks": {"a": {"name": "bank_default"}}}, "network=bank_default"),
    ({"labels": {"flotilla.unit": "bank-vault@1.service"}}, {}, "labels=flotilla.unit"),
    ({"image": "bank-vault:flotilla-0"}, {}, "the image bank-vault:flotilla-0"),
    ({}, {"x-flotilla": {"web": {"environment_files": ["/etc/hostname"]}}}, "path=/etc/hostname:ro"),
    ({}, {"x-flotilla": {"web": {"uses": ["bank-vault"]}}}, "service=bank-vault"),
    (
        {},
        {"x-flotilla": {"web": {"listen": [{"host": "a.example", "target": 80}], "floating": {"command": "true"}}}},
        "floating",
    ),
    ({}, {"x-flotilla": {"backup": {"target": "/srv", "password": "a" * 20}}}, "backup=/srv"),
]


def test_no_row_of_the_known_ways_to_root_can_be_used(team: Team) -> None:
    team.describe(script(IDLE))
    team.flotilla("up", "--monitor=0")
    history = team.flotilla("history")
    for web, more, grant in ROWS:
        team.describe({**script(IDLE), **web}, **more)
        assert grant in (said := team.flotilla("up", fails=True)), said
        assert "administrator" in said
    for words in ("logs", "ps", "exec vault id", "secret ls", "down", "rollback"):
        assert "access only to shop" in team.flotilla("-p", "bank", *words.split(), fails=True)
    assert "bank" not in "".join(team.flotilla(*words.split()) for words in ("ls", "volume ls", "network"))
    assert "canary" not in team.flotilla("exec", "web", "sh", "-c", "wget -qO- -T3 http://bank-vault/word 2>&1; :")
    assert team.flotilla("history") == history


@pytest.mark.destructive
def test_a_key_and_the_audit_log_outlive_a_machine(team: Team) -> None:
    team.describe(script(IDLE))
    team.flotilla("up", "--monitor=0")
    team.flotilla("exec", "web", "true")
    team.flotilla("down")
    team.lab.kill(team.lab.hosts[0])  # the first that the key names, and so the one that has answered
    wait(
        "the others",
        120,
        lambda: team.lab.hosts[0] not in team.lab.fleetctl("list-machines --fields=host", team.lab.hosts[1]),
    )
    assert "NAME" in team.flotilla("ls")
    entries = json.loads(team.lab.on(team.lab.hosts[1], "flotilla audit -p shop --format=json"))
    assert [(one["who"], one["action"]) for one in entries[-2:]] == [("production", "exec"), ("production", "down")]
    team.lab.on(team.lab.hosts[1], "flotilla access rm production")
    assert "was removed" in team.flotilla("ls", fails=True)


def test_an_image_of_another_application_needs_a_grant_once_a_login_may_give_it(team: Team) -> None:
    """Its registry is away, so no machine can prove that it is public."""
    repository, logins = "127.0.0.1:5999/bank/tool", "/root/.config/containers/auth.json"
    team.lab.on_all(f"docker tag flotilla/busybox:1 {repository}:1")
    tools = Project(team.lab, team.lab.folder / "tools", "tools")
    tools.write({"compose.yaml": json.dumps({"services": {"tool": script(IDLE, image=f"{repository}:1")}})})
    tools.up()
    try:
        team.describe(script(IDLE, image=f"{repository}:1"))
        for host in team.lab.hosts:
            login = json.dumps({"auths": {"127.0.0.1:5999": {"auth": "YTpi"}}})
            team.lab.on(host, f"install -D /dev/stdin {logins}", stdin=login)
        assert f"grant shop image={repository}" in team.flotilla("up", "--dry-run", fails=True)
        team.write({"Dockerfile": f"FROM {repository}:1"})
        team.describe({"build": "."})
        assert f"grant shop image={repository}" in team.flotilla("build", fails=True)
    finally:
        team.lab.on_all(f"rm -f {logins}")
        tools.flotilla("down", "--yes")
