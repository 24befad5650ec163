# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The applications on the page, in headless Chromium."""

import json
import math
import re
import time
from collections.abc import Iterator
from dataclasses import replace

import pytest
from ctl_runner import _interruptible  # noqa: F401
from release_cluster import SECONDS
from shop import Shop, shop  # noqa: F401
from support.etcd import EtcdProcess, running_etcd
from support.wait import wait_async
from test_page import open_page
from test_streams import ENTRY, write_journalctl
from test_verifications import deploy, read_records

from flotilla.common import codec
from flotilla.etcd import op_put
from flotilla.fleetd.streams.server import StreamServer
from flotilla.messages import stream_calls as calls
from flotilla.messages.figures import ReadFigures, pack_day
from flotilla.messages.overview import SLOT_SECONDS, SLOTS, Figures, ServiceFigures, Usage
from flotilla.messages.protection import Trial
from flotilla.runtime.link import Link, MachineCall, answer
from flotilla.store.model import encode_record

# ruff: noqa: F811
SHOP = """
name: shop
services:
  web: {image: "shop:1.%d", expose: [8000], deploy: {replicas: 3}}
  worker: {image: "worker:1.4", deploy: {replicas: 2}}
  db: {image: "postgres:17", volumes: ["data:/var/lib/postgresql/data"]}
  report: {image: "worker:1.4"}
volumes: {data: }
x-flotilla:
  web: {listen: [{host: shop.example}]}
  report: {schedule: daily}
"""
ROWS = "[...document.querySelectorAll('#list tbody tr')].map((row) => row.querySelector('a').textContent)"


@pytest.fixture(scope="module")
def etcd_process(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    yield from running_etcd(tmp_path_factory.mktemp("etcd"))


@pytest.fixture
def endpoints(etcd_process: EtcdProcess) -> list[str]:
    return [etcd_process.url]


def make_day(cpu: float, mebibytes: int, per_minute: int) -> ServiceFigures:
    """Return one machine's figures of a service that is busy by day."""

    def measure(slot: int, minutes: float) -> Usage:
        load = 0.55 + 0.35 * math.sin(slot / SLOTS * math.tau) + 0.1 * math.sin(slot**2)
        requests = int(per_minute * minutes * load)
        errors = requests // 50 if slot % 97 == 0 else 0
        return Usage(cpu * load, mebibytes * 2**20 * (0.9 + load / 10), 0, requests, errors, requests * load / 20)

    newest = int(time.time() // SLOT_SECONDS)
    day = {slot: measure(slot, SLOT_SECONDS / 60) for slot in range(newest - SLOTS + 1, newest + 1)}
    return ServiceFigures(measure(newest, 1), day=pack_day(day))


def play_machines(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give each machine a day of figures, and a journal with one line."""
    days = {"shop-web": make_day(0.2, 150, 400), "shop-worker": make_day(0.1, 60, 0), "shop-db": make_day(0.05, 200, 0)}
    own = StreamServer.serve

    async def serve(server: StreamServer, link: Link, call: MachineCall) -> None:
        async def send_figures() -> int:
            await link.send(calls.OUTPUT, json.dumps(codec.encode(Figures(days))).encode())
            return 0

        await (answer(link, send_figures) if call.name == ReadFigures.name else own(server, link, call))

    monkeypatch.setattr(StreamServer, "serve", serve)
    write_journalctl(shop, monkeypatch, f"case $* in *--follow*) exec sleep 600;; *shop-web*) echo '{ENTRY}';; esac")


async def test_an_application_is_shown_and_rolled_back(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    play_machines(shop, monkeypatch)
    monkeypatch.setenv("LOGNAME", "ada")
    for version in (3, 4):
        (shop.folder / "compose.yaml").write_text(SHOP % version)
        shop.ok("up")
    (shop.folder / "compose.yaml").write_text("name: wiki\nservices: {app: {image: wiki, ports: ['8080:80']}}")
    shop.ok("up")
    shop.count_members(3)
    async with open_page(shop.cluster.socket, "--write") as page:
        await page.until(f"{ROWS}.join() === 'shop,wiki'")
        assert "shop.example" in await page.js("document.querySelector('#list').innerText")
        await page.until("document.querySelector('#what-if li b')?.textContent === 'core-a'")
        assert (await page.text("#deployed")).count("ada@") == 3
        await page.click("shop")
        await page.until("document.querySelectorAll('.graph path:not([d=\"\"])').length === 9")
        shown = await page.js("document.querySelector('#application').innerText")
        assert all(word in shown for word in ("shop:1.4", "3 of 3", "report", "daily", "2, current")), shown
        await page.until("document.querySelector('#lines').innerText.includes('it says why')")

        await page.click("Roll back to 1")
        await page.until("document.querySelector('#services').innerText.includes('shop:1.3')")
        await wait_async("the rollback", SECONDS, lambda: "shop:1.4" not in shop.cluster.running().values())


async def test_of_fifty_applications_the_troubled_one_is_first(shop: Shop) -> None:
    shop.up(1)
    store, history = shop.cluster.store, shop.cluster.history()
    for number in range(1, 50):
        release = replace(history.releases[0], state="failed", message="<b>") if number == 37 else history.releases[0]
        record = encode_record(replace(history, name=f"pr-{number}", releases=(release,)))
        shop.cluster.run(store.etcd.txn([], [op_put(store.keys.application(f"pr-{number}"), record)]))
    async with open_page(shop.cluster.socket) as page:
        await page.until(f"{ROWS}.length === 50")
        assert (await page.js(ROWS))[:4] == ["pr-37", "pr-1", "pr-2", "pr-3"]
        for key in "/shop":
            await page.press(key)
        assert await page.js(ROWS) == ["shop"]
        await page.click("shop")
        await page.until("document.querySelector('#releases').innerText.includes('1, current')")
        assert "Roll back" not in await page.js("document.body.innerText"), "it is read-only"


async def test_the_standby_cell_shows_the_verdict(shop: Shop) -> None:
    cell = "document.querySelector('#about > :last-child dd')"
    cluster = shop.cluster
    cluster.volumes["a"] = {"shop_data"}
    text = "services: {db: {image: db, volumes: ['data:/data']}}, volumes: {data: }, x-flotilla: {db: {standby: 1h}}"
    (shop.folder / "compose.yaml").write_text(f"{{name: shop, {text}}}")
    shop.ok("up")
    async with open_page(cluster.socket) as page:
        await page.shows("#list", r"changes since .* \(standby on core-[bc]\)")
        await page.click("shop")
        await page.shows("#about", r"Standby proved \d+ s ago")
        cluster.run(cluster.api.set_drain("a" * 32, True))
        await page.until(f"{cell}.textContent.startsWith('unknown') && !{cell}.querySelector('.wrong')")
        cluster.run(cluster.api.set_drain("a" * 32, False))
        cluster.obstacles = dict.fromkeys("bc", "lacks /dev/ttyUSB0")
        records = cluster.run(cluster.api.volumes.read_records())
        (copy,) = (replace(one, obstacle="lacks /dev/ttyUSB0") for one in records.snapshots.values() if one.is_copy)
        cluster.run(cluster.api.etcd.txn([], [op_put(cluster.api.keys.snapshot(*copy.key), encode_record(copy))]))
        await page.until(f"{cell}.querySelector('.wrong')?.textContent === 'failed'")
        assert "lacks /dev/ttyUSB0" in await page.js(f"{cell}.firstChild.title")
        (status,) = (one for one in cluster.run(cluster.api.volumes.statuses()) if one.kind == "volume")
        assert "no failover" in status.at_risk
        await page.shows("#volumes .wrong", re.escape(status.at_risk))
        await page.shows("#volumes", "lacks /dev/ttyUSB0")


async def test_an_application_shows_what_its_verification_has_proved(shop: Shop) -> None:
    deploy(shop)
    cluster, row = shop.cluster, "document.querySelector('#about').textContent"
    stored = read_records(shop).get_protection("shop")
    trial = Trial(time.time(), "", stored.repository, ("",))
    trials = {
        "starts, data not checked": trial,
        "proved": replace(trial, checked=("db",)),
        "failed": replace(trial, error="<b>"),
    }
    for word, trial in trials.items():
        record = encode_record(replace(stored, revision=0, verified={"backup": trial}))
        cluster.run(cluster.api.etcd.txn([], [op_put(cluster.api.keys.protection("shop"), record)]))
        async with open_page(cluster.socket) as page:  # an open one learns of it only at its next look
            await page.until(f"{ROWS}.join() === 'shop'")
            await page.click("shop")
            await page.until(f"/Verifiedbackup {word} \\d+ s ago/.test({row})")
            title = await page.js("document.querySelector('#about [title] .wrong')?.parentNode.title ?? ''")
            assert title == trial.error
