# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whatever starts an application again ends by trying its addresses, as a release does."""

import json

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait
from test_operations import await_first_backup
from test_release_verdicts import later

from flotilla.messages.connections import TIMED_OUT

COMMANDS = [
    "restore --yes",
    "restore --lost --yes",
    "volume cp --yes --machine=core-a /opt/old: shop_data:",
    "restart",
    "start web",
    "volume move shop_data core-b",
]


def deploy(shop: Shop, image: str = "web") -> tuple[int, str]:
    web = {"image": image, "volumes": ["data:/data"], "ports": ["8080:80"]}
    backup = {"target": "sftp:b:/b", "password": "word", "times": "*-02-29", "stop": False}
    file = {"services": {"web": web, "worker": {"image": "worker"}}, "volumes": {"data": None}}
    (shop.folder / "compose.yaml").write_text(json.dumps({"name": "shop", **file, "x-flotilla": {"backup": backup}}))
    shop.cluster.volumes["a"].add("shop_data")
    return shop("up")


@pytest.fixture
def site(shop: Shop) -> Shop:
    assert deploy(shop)[0] == 0
    await_first_backup(shop)
    return shop


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_fails_if_an_address_no_longer_answers(site: Shop, command: str) -> None:
    site.cluster.outcomes[8080] = TIMED_OUT
    said = site.refused(*command.split())
    assert ("are started, but shop-web does not answer at" in said, "ufw allow 8080/tcp" in said) == (True, True), said


def test_a_restore_of_a_lost_machine_fails_until_the_address_answers(site: Shop) -> None:
    site.cluster.run(site.cluster.machines[0].die())
    wait("the loss", SECONDS, lambda: "machine away" in site.ok("volume", "ls"), pause=0.1)
    site.cluster.outcomes[8080] = TIMED_OUT
    said = site.refused("restore", "--lost", "--yes")
    assert ("now with the data of" in said, "and did before" in said) == (True, True), said
    later(site, 30, site.cluster.outcomes.clear)
    assert not site.ok("restore", "--lost", "--yes")


def test_an_address_that_has_never_answered_is_a_warning(shop: Shop) -> None:
    shop.cluster.outcomes[8080] = TIMED_OUT
    assert deploy(shop)[0] == 0
    await_first_backup(shop)
    for command in COMMANDS:
        assert "warning: shop-web does not answer at" in shop.ok(*command.split()), command


def test_the_address_of_what_was_not_started_is_not_missed(site: Shop) -> None:
    site.cluster.outcomes[8080] = TIMED_OUT
    assert "answer" not in site.ok("restart", "worker")
    site.ok("stop")
    assert "answer" not in site.ok("restore", "--yes")


def test_what_has_answered_is_known_after_a_release_that_was_rolled_back(site: Shop) -> None:
    site.cluster.fail("web:2")
    assert "was rolled back" in deploy(site, "web:2")[1]
    site.cluster.outcomes[8080] = TIMED_OUT
    assert "and did before" in site.refused("restart")


def test_an_address_whose_backend_was_stopped_is_a_warning(shop: Shop) -> None:
    services = {"web": {"image": "web", "ports": ["8080:80"], "depends_on": ["api"]}, "api": {"image": "api"}}
    (shop.folder / "compose.yaml").write_text(json.dumps({"name": "shop", "services": services}))
    shop.ok("up")
    shop.ok("stop", "api")
    shop.cluster.outcomes[8080] = TIMED_OUT
    assert "warning: shop-web does not answer at" in shop.ok("restart", "web")
    assert "and did before" in shop.refused("start", "web")
