# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""docker goes from 20.10 to 28 under a running application, one machine at a time: ``make test-engine-update``.

On the way each of the three machines has another engine or image store.
"""

import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from oldunits.registry import registry
from support import debian
from support.docker_engines import CONTAINERD_STORE, MOVE_CONTAINERD, ask_engine, download_docker, install_docker
from support.lab import Lab, get, unchanged, words
from support.project_folder import Project
from support.wait import wait

CLUSTER = os.environ.get("ENGINES_CLUSTER", "engines")
FIRST, SECOND, THIRD = HOSTS = ["en-01", "en-02", "en-03"]
SECONDS = 600
BUSYBOX, LOADED = "flotilla/busybox:1", "localhost/loaded:1"
WEB_PORT, DATA_PORT = 8080, 8081
SERVER = {"init": True, "command": "httpd -f -p 80 -h /www"}
EVERYWHERE = {**SERVER, "deploy": {"mode": "global"}}
MODE = "com.docker.network.bridge.gateway_mode_ipv4"


class Shop(Project):
    """``web`` is built, and ``loaded`` is in no registry. Both run on every machine."""

    def __init__(self, lab: Lab, folder: Path) -> None:
        super().__init__(lab, folder)
        self.write({"web/Dockerfile": f"FROM {BUSYBOX}\nRUN echo web >/www/index.html\n"})
        self.model: dict[str, Any] = {
            "services": {
                "web": {**EVERYWHERE, "build": "web", "ports": [f"{WEB_PORT}:80"]},
                "loaded": {**EVERYWHERE, "image": LOADED},
            }
        }

    def deploy(self) -> str:
        self.write({"compose.yaml": json.dumps(self.model)})
        return self.up()

    def load(self, host: str, edition: str) -> None:
        """Move the tag of the loaded image to a new edition, on one host."""
        self.lab.on(
            host, f"docker build --tag {LOADED} -", stdin=f"FROM {BUSYBOX}\nRUN echo {edition} >/www/index.html"
        )

    def list_addresses(self, service: str) -> list[str]:
        script = f"docker inspect --format '{{{{.NetworkSettings.Networks.flotilla.IPAddress}}}}' shop-{service}"
        return [said.strip() for said in self.lab.on_all(script).values()]

    def check(self, edition: str) -> None:
        """Require that a container of each machine reaches one of every machine, and that all machines serve."""

        def ask_all() -> list[str]:
            targets = " ".join([*self.list_addresses("loaded"), "loaded"])
            script = f"docker exec shop-web sh -c 'for one in {targets}; do timeout 10 wget -qO- $one; done'"
            return "".join(self.lab.on_all(script).values()).split()

        wait(f"{edition!r} between all machines", SECONDS, lambda: ask_all() == [edition] * 12, pause=2)
        pages = lambda: {get(address, WEB_PORT).strip() for address in self.lab.addresses * 3}  # noqa: E731
        wait("the published port", SECONDS, lambda: pages() == {"web"}, pause=1)
        wait("a sound network", SECONDS, lambda: self.flotilla("network"), pause=2)


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    with Lab(tmp_path, CLUSTER, "en-", packages="installed", suite="bookworm") as made:
        yield made


def reboot(lab: Lab, host: str) -> None:
    lab.stop(host)
    lab.revive()


def read_gateway_mode(lab: Lab, host: str) -> str | None:
    return dict(json.loads(lab.on(host, "docker network inspect flotilla"))[0]["Options"]).get(MODE)


def configure(lab: Lab, daemon: dict[str, Any], third: dict[str, Any], fails: bool = False) -> str:
    """Run site.yml with these settings of dockerd for all hosts, and more for the third."""
    (folder := lab.folder / "host_vars").mkdir(exist_ok=True)
    for host in HOSTS:
        (folder / f"{host}.json").write_text(json.dumps({"docker_daemon": daemon | (third if host == THIRD else {})}))
    return lab.play("site.yml", fails=fails)


def update_without_reboot(shop: Shop, packages: Path) -> None:
    """The containers live on, in a network that docker 28 closes to other machines."""
    lab, started = shop.lab, "docker inspect --format '{{.State.StartedAt}}' shop-web shop-loaded"
    before = lab.on(SECOND, started)
    install_docker(lab, SECOND, packages)
    lab.on(SECOND, "systemctl restart containerd docker")
    shop.check("first")
    assert (lab.on(SECOND, started), read_gateway_mode(lab, SECOND)) == (before, None)
    assert "-j DROP" in lab.on(SECOND, "iptables --table raw --list-rules; iptables --list-rules DOCKER")


def change_store(shop: Shop, daemon: dict[str, Any]) -> None:
    """It is refused while it would hide something. Afterwards the machine fetches all images again."""
    lab = shop.lab
    assert "would not find them with containerd-snapshotter true" in words(
        configure(lab, daemon, CONTAINERD_STORE, True)
    )
    assert ask_engine(lab, THIRD)[1] == "overlay2"
    lab.on(THIRD, "systemctl stop fleet shop-web shop-loaded; docker system prune --all --force")
    lab.on(THIRD, MOVE_CONTAINERD)
    configure(lab, daemon, CONTAINERD_STORE)
    shop.check("first")
    # to leave the setting out would hide them again
    assert "with containerd-snapshotter false" in words(configure(lab, daemon, {}, fails=True))
    assert unchanged(configure(lab, daemon, CONTAINERD_STORE))


def release_and_roll_back(shop: Shop) -> None:
    """The tag moves in containerd's store, which sends each edition to the others, and forgets the one before."""
    shop.lab.on(FIRST, f"docker image rm {LOADED}")
    for edition in ("second", "third"):
        shop.load(THIRD, edition)
        assert "to 2 machines" in shop.deploy()
        shop.check(edition)
    shop.lab.on_all("docker image prune --force")
    shop.flotilla("rollback", "-d")
    shop.check("second")
    shop.flotilla("rollback", "-d", "1")
    shop.check("first")


def fail_over(shop: Shop) -> None:
    """The only machine on which the image was made loses power."""
    lab = shop.lab
    script = "test -e /data/index.html || cat /proc/sys/kernel/random/uuid >/data/index.html; httpd -f -p 80 -h /data"
    data = {"image": LOADED, "init": True, "command": ["sh", "-c", script], "volumes": ["data:/data"]}
    shop.model["services"]["data"] = {**data, "ports": [f"{DATA_PORT}:80"]}
    shop.model |= {"volumes": {"data": {}}, "x-flotilla": {"data": {"standby": "10s"}}}
    shop.load(THIRD, "fourth")
    shop.deploy()
    written = lab.get(DATA_PORT)
    volume = lambda: json.loads(shop.flotilla("volume", "inspect", "shop_data"))[0]  # noqa: E731
    if volume()["machine"] != THIRD:
        shop.flotilla("volume", "move", "shop_data", THIRD)
    now = lab.on(THIRD, "date --utc --iso-8601=seconds --date='1 second'").strip()
    wait("a new standby copy", SECONDS, lambda: volume()["last_standby_copy"] >= now and volume()["standby"], pause=2)
    lab.kill(THIRD)
    wait("the failover", SECONDS, lambda: get(lab.address(FIRST), DATA_PORT) == written, pause=1)
    lab.revive()
    shop.check("fourth")


def test_an_application_lives_through_an_update_of_docker(lab: Lab, tmp_path: Path) -> None:
    packages, shop = download_docker(tmp_path / "docker"), Shop(lab, tmp_path / "shop")
    public = Project(lab, tmp_path / "public", "public")
    daemon = {"insecure-registries": [f"{lab.gateway}/32"]}
    configure(lab, daemon, {})
    shop.load(FIRST, "first")
    shop.deploy()
    shop.check("first")

    update_without_reboot(shop, packages)
    install_docker(lab, THIRD, packages)
    reboot(lab, THIRD)
    shop.check("first")
    assert read_gateway_mode(lab, THIRD) == "nat-unprotected"
    change_store(shop, daemon)
    (old, own), (new, same), (_new, other) = (ask_engine(lab, host) for host in HOSTS)
    assert (old, new >= 28, own, same, other) == (20, True, "overlay2", "overlay2", "overlayfs")

    release_and_roll_back(shop)

    # Two machines pull an image, and its registry is gone when the one with containerd's store needs it.
    with registry(lab.gateway, debian.unpack("busybox-static") / "bin/busybox") as url:
        service = {"image": f"{url.removeprefix('http://')}/public:1", "command": "server"}
        ours = {"public": {"constraints": {"machine_id": lab.machine_id(FIRST)}}}
        public.write({"compose.yaml": json.dumps({"services": {"public": service}, "x-flotilla": ours})})
        public.up()
    assert "public" not in lab.on(THIRD, "docker image ls --all")
    public.up(public={**service, "deploy": {"mode": "global"}})
    assert set(lab.on_all("docker exec public-public cat /www/index.html").values()) == {"stand-in\n"}

    fail_over(shop)

    install_docker(lab, FIRST, packages)
    reboot(lab, FIRST)
    assert ask_engine(lab, FIRST)[0] >= 28
    shop.check("fourth")
