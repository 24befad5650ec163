# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla web`` in headless Chromium, on real machines. ``PICTURE=docs/web.png`` writes the README's picture."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from page.browser import Browser
from support.lab import Lab
from support.restored import restore
from support.shop_with_data import IDLE, Shop

HTTPD = {**IDLE, "command": "httpd -f -p 80 -h /www", "expose": [80]}


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    (folder := tmp_path / "production").mkdir()
    with restore(folder) as made:
        yield made


@pytest.fixture
def wiki(lab: Lab, tmp_path: Path) -> Shop:
    """Deploy a shop with a standby, and a wiki with none. That is on the second host, and may move to the first."""

    def deploy(project: Shop, services: dict, **ours: dict) -> None:
        ours = {"web": {"listen": [{"host": f"{project.name}.example"}]}, **ours}
        project.write({"compose.yaml": json.dumps({"services": services, "volumes": {"data": {}}, "x-flotilla": ours})})
        project.up()

    shop, wiki = (Shop(lab, tmp_path / name, name) for name in ("shop", "wiki"))
    data = {"volumes": ["data:/data"]}
    deploy(wiki, {"web": {**HTTPD, **data, **wiki.keep_to(lab.hosts[1])}})
    wiki.keep_to(*lab.hosts[:2])
    for count in (2, 3):
        deploy(shop, {"web": {**HTTPD, "deploy": {"replicas": count}}, "db": {**IDLE, **data}}, db={"standby": "1m"})
    return wiki


@pytest.fixture
def address(wiki: Shop) -> Iterator[str]:
    with wiki.start("web", "--write", "--no-browser", stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as process:
        try:
            yield process.stdout.readline().decode().strip()
        finally:
            process.terminate()


async def test_a_drain_a_silent_connection_and_a_dead_machine(lab: Lab, wiki: Shop, address: str) -> None:
    gate, drained, _third = lab.hosts
    async with Browser(1280, 640) as page:
        await page.open(address)
        await page.shows("#trouble", "^Nothing needs attention", 90)
        await page.shows("#what-if", f"{drained} .*wiki", 90)
        await page.shows("#list", r"shop 4 of 4 .*standby on .* wiki 1 of 1 .*everything")
        await page.shows("#deployed", "^shop 2 deployed")
        await page.picture(Path(os.environ.get("PICTURE", wiki.folder / "page.png")))

        await page.click("shop")
        await page.shows("#services", "web .*3 of 3 .* 0 / min")
        assert not await page.js("document.querySelector('.graph.errors')"), "httpd answers probes with 501"

        for text in ("Machines", drained, "Drain"):
            await page.click(text)
        await page.shows("#detail", "State draining Left")
        await page.shows("#detail", "State drained Address", 180)
        assert wiki.host("wiki_data") == gate
        await page.click("Undrain")
        await page.click("Overview")
        await page.shows("#list", "wiki 1 of 1", 90)

        await page.resize(390, 800)
        # a host that is killed here still closes its connections
        lab.on(gate, f"(sleep 1; ip route add blackhole {lab.gateway}) </dev/null >/dev/null 2>&1 &")
        await page.shows("#lost", "^Not connected: no answer within .* What you see is from", 15)
        await page.shows("#facts", "3 machines", 90)

        lab.kill(gate)
        await page.shows("#trouble", f"attention .*machine {gate} is gone", 120)
        await page.shows("#trouble", "web-1 of wiki is waiting", 60)
        assert (await page.text("#name"), await page.list_beyond_edge()) == ("production", [])
        await page.click(gate, "#trouble")
        await page.shows("#detail", "State gone .* Drain .* wiki_data .* everything")
        assert await page.list_beyond_edge() == []
        assert [text for text in page.errors if not text.startswith("Failed to load resource")] == []
