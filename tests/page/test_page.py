# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The machines and units on the page of ``flotilla web``, in headless Chromium."""

import asyncio
import json
import sys
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import pytest
from aiohttp import web
from browser import Browser
from fakes import FakeMachine, put
from memory_etcd import MemoryEtcd
from memory_etcd import Server as Store
from simulated import SimulatedCluster, machine
from support.etcd import running_etcd
from support.wait import wait_async

from flotilla.common import codec
from flotilla.etcd import op_put
from flotilla.fleetd.api.app import make_app, make_runner
from flotilla.fleetd.api.registry import Registry
from flotilla.fleetd.cluster.remote_exec import Answer
from flotilla.fleetd.leader.notices import Record, encode
from flotilla.messages.overview import ApplicationView, JobRun, ReplicaView
from flotilla.store.files import Cipher, FileStore
from flotilla.store.keys import Keys

ROOT = Path(__file__).resolve().parents[2]
LIVE = "document.querySelector('body[data-live]') !== null"
INVOICES = """Dec 20 06:00:01 oslo-3 systemd[1]: Started invoices.service.
Dec 20 06:00:03 oslo-3 docker[8120]: 214 invoices to send
Dec 20 06:00:03 oslo-3 docker[8120]: cannot connect to smtp.example:587: certificate has expired
Dec 20 06:00:04 oslo-3 systemd[1]: invoices.service: Main process exited, code=exited, status=1/FAILURE
Dec 20 06:00:04 oslo-3 systemd[1]: Failed to send today's invoices.
"""
GLOBAL = "[Service]\nExecStart=/usr/bin/node-exporter\n[X-Fleet]\nGlobal=true\n"


@asynccontextmanager
async def open_page(socket: Path, *flags: str, height: int = 800) -> AsyncIterator[Browser]:
    """The page that ``flotilla web`` opens for the API at this socket, when it has been drawn."""
    command = ("-m", "flotilla.cli.flotilla.main", f"--endpoint=unix://{socket}", "web", "--no-browser", *flags)
    process = await asyncio.create_subprocess_exec(
        sys.executable, *command, cwd=ROOT / "src", stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    try:
        address = (await process.stdout.readline()).decode().strip()
        async with Browser(1400, height) as page:
            await page.open(address)
            await page.until(LIVE)
            yield page
            assert page.errors == []
    finally:
        process.kill()
        await process.communicate()


@asynccontextmanager
async def page_of(registry: Registry, folder: Path, *flags: str, height: int = 800) -> AsyncIterator[Browser]:
    """The page for the cluster that this registry knows."""
    socket = folder / f"socket-{time.monotonic_ns()}"
    runner = make_runner(
        make_app(registry, "f" * 32, files=FileStore(registry.etcd, registry.keys, Cipher(folder / "key")))
    )
    await runner.setup()
    await web.UnixSite(runner, str(socket)).start()
    try:
        async with open_page(socket, *flags, height=height) as page:
            yield page
    finally:
        await runner.cleanup()


def on(machine_name: str, unit: str) -> str:
    """Whether the page shows the unit running on the machine."""
    return (
        "[...document.querySelectorAll('.machine')].some((machine) =>"
        f" machine.querySelector('h3 a').textContent === '{machine_name}' &&"
        f" [...machine.querySelectorAll('.unit.up span')].some((unit) => unit.textContent === '{unit}'))"
    )


@pytest.fixture
async def machines(tmp_path: Path) -> AsyncIterator[list[FakeMachine]]:
    """Three machines with engine and agents on a real etcd."""
    async with AsyncExitStack() as stack:
        etcd = next(etcds := running_etcd(tmp_path))
        stack.callback(lambda: next(etcds, None))
        made = [FakeMachine(letter, [etcd.url], tmp_path / letter) for letter in "abc"]
        for one in made:
            await one.start()
            stack.push_async_callback(one.stop)
        await wait_async("one leads", 15, lambda: any(one.leader.leading for one in made))
        yield made


async def test_the_page_drains_a_machine_and_shows_one_that_dies(
    machines: list[FakeMachine], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    first, second, _third = machines

    async def volumes(*_asked: object) -> AsyncIterator[Answer]:
        yield Answer("data (api.service)\n", 0)

    monkeypatch.setattr(Registry, "execute", volumes)
    await put(first, "web.service", f"[Service]\nExecStart=/bin/sleep 9\n[X-Fleet]\nMachineID={second.id}\n")
    await put(first, "api.service")
    await wait_async("both units run", 15, lambda: sum(len(one.systemd.active) for one in machines) == 2)
    async with page_of(first.registry, tmp_path, "--write") as page:
        await page.until(on(second.ip, "web"))
        source = next(one for one in machines if "api.service" in one.systemd.active)
        await page.click(source.ip)
        await page.click("Drain")
        others = [one for one in machines if one is not source]
        await page.until(" || ".join(on(one.ip, "api") for one in others))
        told = "It has these volumes without a backup: data (api.service)"
        assert page.questions == [f"Move all that runs on {source.ip} to other machines?\n\n{told}"]
        assert [list(one.leader.records.draining) for one in machines if one.leader.leading] == [[source.id]]

        victim = others[1] if others[1] is not first else others[0]
        missed = encode(Record(machines={victim.id: victim.ip}))  # as the leader's notifier writes it
        await first.etcd.txn([], [op_put(first.keys.notices, missed)])
        known = asyncio.create_task(_gone(first, victim.id))
        await victim.die()
        await known
        seconds = await page.until(f"document.querySelector('.machine.gone h3 a')?.textContent === '{victim.ip}'")
        assert seconds < 2
        await page.shows("#log", f"{victim.ip} is gone")
        await page.click("Overview")
        await page.shows("#trouble", "is gone")


async def test_the_question_before_a_drain_names_the_runs_that_it_cuts(
    machines: list[FakeMachine], tmp_path: Path
) -> None:
    replicas = [
        ReplicaView("report", "report", "shop-report.service", "running", "a", last_run=JobRun("running", 1)),
        ReplicaView("report", "report", "shop-report.service", "running", "b", last_run=JobRun("running", 1)),
        ReplicaView("mail", "mail", "shop-mail.service", "scheduled", "a", last_run=JobRun("succeeded", 1)),
        ReplicaView("web-1", "web", "shop-web@1.service", "running", "a"),
    ]
    applications = json.dumps([codec.encode(ApplicationView("shop", replicas=replicas)), {"name": "wiki"}])
    async with page_of(machines[0].registry, tmp_path) as page:
        told = await page.js(f"import('./actions.js').then(({{ listCutRuns }}) => listCutRuns({applications}, 'a'))")
    assert told == ["That cuts the job report of shop in three minutes. 'flotilla drain a' waits for its end."]


async def _gone(witness: FakeMachine, machine_id: str) -> None:
    """When etcd has ended the machine's lease."""
    key = witness.keys.presence(machine_id)
    async for changes in witness.etcd.watch(key, (await witness.etcd.range(key)).revision + 1):
        if any(change.kv is None for change in changes):
            return


@pytest.fixture
def cluster() -> SimulatedCluster:
    return SimulatedCluster(MemoryEtcd(Store()), Keys("/t/"))


async def test_a_page_without_write_has_nothing_to_press(cluster: SimulatedCluster, tmp_path: Path) -> None:
    here, there = machine(1), machine(2)
    await cluster.add_machines(here, there)
    await cluster.put("web@1.service", here.id)
    actions = "[...document.querySelectorAll('.action')].filter((one) => one.checkVisibility())"
    buttons = f"{actions}.map((button) => button.textContent).join()"
    async with page_of(cluster, tmp_path) as page:
        await page.click("node-1")
        await page.shows("#detail", "node-1")
        assert await page.js(buttons) == "Close"
        await page.until(
            "document.querySelector('#detail dl').textContent.includes('25.0 % of a processor, 2,048 MiB')"
        )
        await page.click("web@1 running")
        await page.until("document.querySelector('#journal').textContent.includes('Started web@1.service')")
        await page.until("document.querySelector('details pre').textContent.includes('[Service]\\nExecStartPre=')")
        assert await page.js(buttons) == "Close"
        status = "fetch('/fleet/v1/machines/x/drain', {method: 'POST', headers: {Authorization: `Bearer ${sessionStorage.secret}`}}).then((answer) => answer.status)"  # noqa: E501
        assert await page.js(status) == 403
        page.errors.clear()  # the browser tells of the refusal
        assert await page.js("location.href.includes(sessionStorage.secret)") is False
        await page.press("Escape")
        await page.until("document.querySelector('#detail').hidden")
    async with page_of(cluster, tmp_path, "--write") as page:
        await page.click("web@1 running")
        await page.click("Restart")
        await page.until("document.querySelector('#outcome p')?.textContent === 'web@1 is restarted.'")
        assert cluster.asked[-1][1].what == "restart"
        assert "Rebalance" in await page.js(buttons)


async def test_no_name_is_cut(cluster: SimulatedCluster, tmp_path: Path) -> None:
    await cluster.add_machines(*map(machine, (1, 2, 3)))
    await cluster.put("the-shop-of-the-company-background-worker-announce@1.service", machine(1).id)
    async with page_of(cluster, tmp_path) as page:
        assert await page.js(
            "[...document.querySelectorAll('.unit span')].map((one) => one.scrollWidth <= one.clientWidth)"
        ) == [True]


async def test_what_is_wrong_comes_first(cluster: SimulatedCluster, tmp_path: Path) -> None:
    """With 300 machines, by keyboard, and on the way to a connection that is back."""
    machines = [machine(number) for number in range(1, 301)]
    await cluster.add_machines(*machines)
    for number, place in enumerate(machines):
        await cluster.put(f"web@{number}.service", place.id)
    await cluster.put("shy.service", "", reason="none of 300 machines fits: 300 lack metadata disk=<b>ssd</b>")
    await cluster.put("mail.service", machines[7].id, active="failed", sub="failed")
    async with page_of(cluster, tmp_path) as page:
        rows = "[...document.querySelectorAll('#trouble li')].map((row) => row.textContent)"
        await page.until(f"{rows}.length > 0")
        assert sorted(await page.js(rows)) == [
            "mailunit mail.service is failed on node-8",
            "shyunit shy.service is waiting: none of 300 machines fits: 300 lack metadata disk=<b>ssd</b>",
        ]
        assert not await page.js("document.body.classList.contains('named')")

        await page.press("/")
        for letter in "mail":
            await page.press(letter)
        shown = "[...document.querySelectorAll('.unit')].filter((unit) => unit.checkVisibility()).length"
        assert await page.js(shown) == 1
        assert await page.js("document.body.classList.contains('named')")
        await page.js("document.querySelector('.machine:not([hidden]) h3 a').focus()")
        await page.press("ArrowRight")
        assert await page.js("document.activeElement.textContent") == "mail failed"
        await page.press("Enter")
        await page.until("document.activeElement.textContent === 'mail'")

        store, cluster.etcd.down = cluster.etcd.server, True
        news, store.news = store.news, asyncio.Event()
        news.set()  # watches find out
        await page.until("!document.querySelector('#lost').hidden")
        cluster.etcd.down = False
        await page.until(f"{LIVE} && document.querySelector('#lost').hidden")
        page.errors.clear()  # the browser tells of answers that are errors


# Of all that has text: the worst contrast as WCAG counts it, and how bright the page is.
COLOURS = """(() => {
  const canvas = document.createElement("canvas").getContext("2d");
  const light = (...layers) => {
    for (canvas.fillStyle of layers) canvas.fillRect(0, 0, 1, 1);
    const [r, g, b] = [...canvas.getImageData(0, 0, 1, 1).data].map((part) => ((part / 255 + 0.055) / 1.055) ** 2.4);
    return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
  };
  const behind = (node) => (node ? [...behind(node.parentElement), getComputedStyle(node).backgroundColor] : ["white"]);
  const hasText = (node) => [...node.childNodes].some((child) => child.nodeType === 3 && child.data.trim());
  const ratios = [...document.querySelectorAll("body *")].filter((node) => hasText(node) && node.checkVisibility())
    .map((node) => light(...behind(node)) / light(...behind(node), getComputedStyle(node).color));
  return [Math.min(...ratios.map((ratio) => Math.max(ratio, 1 / ratio))), light(...behind(document.body))];
})()"""


@pytest.mark.parametrize("dark", [False, True])
async def test_on_a_phone(cluster: SimulatedCluster, tmp_path: Path, dark: bool) -> None:
    names = ("oslo-1", "oslo-2", "oslo-3", "bergen-1", "bergen-2", "bergen-3")
    machines = {name: machine(number, name) for number, name in enumerate(names, 1)}
    await cluster.add_machines(*machines.values())
    await cluster.write(*_demo(cluster, {name: one.id for name, one in machines.items()}))
    cluster.journal = INVOICES
    async with page_of(cluster, tmp_path, "--write") as page:
        await page.resize(360, 740)
        await page.set_dark(dark)
        assert await page.js("document.documentElement.scrollWidth") == 360
        await page.click("invoices")
        await page.until("document.querySelector('#journal').textContent.includes('Failed')")
        await page.js("Promise.allSettled(document.getAnimations().map((one) => one.finished))")
        assert await page.js("document.documentElement.scrollWidth") == 360
        contrast, brightness = await page.js(COLOURS)
        assert contrast >= 4.5
        assert (brightness < 0.2) is dark


async def test_a_unit_moves_and_another_shows_its_journal(cluster: SimulatedCluster, tmp_path: Path) -> None:
    names = ("oslo-1", "oslo-2", "oslo-3", "bergen-1", "bergen-2", "bergen-3")
    machines = {name: machine(number, name) for number, name in enumerate(names, 1)}
    cluster.members = {f"https://{machines[name].ip}:2379": True for name in ("oslo-1", "oslo-2", "bergen-1")}
    await cluster.add_machines(*machines.values())
    await cluster.write(*_demo(cluster, {name: one.id for name, one in machines.items()}))
    async with page_of(cluster, tmp_path, height=660) as page:
        await cluster.kill(machines["bergen-2"].id, ("mail.service", "node-exporter.service", "shop-web@3.service"))
        await page.until("document.querySelector('.machine.gone')")
        await cluster.put("shop-web@3.service", machines["oslo-3"].id)
        await cluster.put("mail.service", machines["bergen-3"].id, active="activating", sub="start-pre")
        await page.until(on("oslo-3", "shop-web@3"))
        cluster.journal = INVOICES
        await page.click("invoices")
        await page.until("document.querySelector('#journal').textContent.includes('Failed')")


def _demo(cluster: SimulatedCluster, ids: dict[str, str]) -> list[dict[str, object]]:
    """A shop with what belongs to it."""
    places = {
        "oslo-1": "shop-web@1 shop-api@1 postgres proxy-front",
        "oslo-2": "shop-web@2 shop-search redis",
        "oslo-3": "shop-api@2 invoices",
        "bergen-1": "shop-api@3 thumbnails@1 registry",
        "bergen-2": "shop-web@3 mail",
        "bergen-3": "thumbnails@2 wiki",
    }
    failed = {"invoices": {"active": "failed", "sub": "failed"}}
    operations = []
    for name, units in places.items():
        for unit in units.split():
            operations += cluster.operations(f"{unit}.service", ids[name], **failed.get(unit, {}))
        operations += cluster.operations("node-exporter.service", ids[name], text=GLOBAL)
    reason = "none of 6 machines fits: 6 lack metadata disk=hdd"
    operations += cluster.operations("backup.service", "", reason=reason)
    # the global unit's own key comes with each machine, and a transaction may write a key once
    return list({one["requestPut"]["key"]: one for one in operations}.values())
