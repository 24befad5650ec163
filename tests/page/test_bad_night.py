# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The page while things go wrong, in headless Chromium. ``tests/laptop/test_web_page.py`` has real machines."""

import asyncio
import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path

import pytest
from browser import Browser
from ctl_runner import _interruptible  # noqa: F401
from shop import WEB, Shop, shop  # noqa: F401
from test_applications import endpoints, etcd_process  # noqa: F401
from test_page import LIVE, open_page
from test_streams import write_journalctl

from flotilla.etcd import op_put
from flotilla.fleetd.cluster.remote_exec import Answer, Request
from flotilla.fleetd.leader.notices import Record, encode

# ruff: noqa: F811
DB = "db: {image: db, volumes: ['data:/data']}"
FOCUSED = "document.activeElement.textContent"


@pytest.fixture(autouse=True)
def journal(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Give each machine a journalctl that prints the entries in this file, and follows those in ``later``."""
    script = f"""cd {shop.folder}; case $* in
        *--grep=[[]*) echo 'Bad pattern "[error": missing terminating ] for character class' >&2; exit 1;;
        *--follow*) cat later; exec sleep 600;;
        *--since*|*--grep=nothing*) ;;
        *shop-web*) cat journal;;
    esac"""
    write_journalctl(shop, monkeypatch, script)
    (shop.folder / "later").touch()
    (path := shop.folder / "journal").touch()
    return path


def write_entries(path: Path, numbers: range) -> None:
    entry = "__REALTIME_TIMESTAMP={0}\nFLOTILLA_SERVICE=shop-web\nMESSAGE=<b>error</b> {1}\n\n"
    path.write_text("".join(entry.format(17 * 10**14 + number, number) for number in numbers))


def deploy_database(shop: Shop) -> None:
    shop.cluster.volumes["a"] = {"shop_data"}
    shop.up(1, DB)


def deploy_with_standby(shop: Shop) -> None:
    shop.cluster.volumes["a"] = {"shop_data"}
    text = f"{{name: shop, services: {{{DB}}}, volumes: {{data: }}, x-flotilla: {{db: {{standby: 1h}}}}}}"
    (shop.folder / "compose.yaml").write_text(text)
    shop.ok("up")


def read_status(shop: Shop) -> dict:
    return json.loads(shop("status", "--format=json")[1])


async def test_a_drain_shows_what_is_left_and_then_its_end(shop: Shop) -> None:
    deploy_database(shop)
    shop.cluster.held = {(letter, "receive", False) for letter in "bc"}
    async with open_page(shop.cluster.socket, "--write") as page:
        for text in ("Machines", "core-a", "Drain"):
            await page.click(text)
        await page.shows("#detail", "State draining Left .*shop-db@1.* moving to core-[bc]")
        assert read_status(shop)["machines"][0]["state"] == "draining"
        shop.cluster.held = set()
        await page.shows("#detail", "State drained Address")
        await page.shows("#machines", "core-a drained .*shop-db@1")
        assert not re.search(r"@( |$)", await page.text("#machines")), "a template is no stopped service"
        assert await page.js(FOCUSED) == "Undrain"


async def test_a_drain_names_the_standby_copy_that_it_waits_for(shop: Shop) -> None:
    deploy_with_standby(shop)
    (host,) = {one.standby.host for one in shop.cluster.run(shop.cluster.api.volumes.statuses())} - {""}
    shop.cluster.held = {(letter, "receive-snapshot", False) for letter in "bc" if letter != host[-1]}
    async with open_page(shop.cluster.socket, "--write") as page:
        for text in ("Machines", host, "Drain"):
            await page.click(text)
        await page.shows("#detail", "State draining Left shop_data.standby Address")
        shop.cluster.held = set()
        await page.shows("#detail", "State drained Address")


async def test_the_first_screen_has_the_words_of_the_commands(shop: Shop) -> None:
    deploy_database(shop)
    # as the leader's notifier writes it, which this cluster lacks
    known = {one.id: f"core-{one.id[0]}/{one.ip}" for one in shop.cluster.machines}
    record, api = Record(machines=known, etcd=dict.fromkeys("abc", True)), shop.cluster.api
    shop.cluster.run(api.etcd.txn([], [op_put(api.keys.notices, encode(record))]))
    async with open_page(shop.cluster.socket, "--write") as page:
        await page.shows("#trouble", "^Nothing needs attention")
        await page.shows("#list .wrong", "^everything$")
        what_if = read_status(shop)["what_if"]
        shown = await page.shows("#what-if", re.escape(what_if["summary"]))
        assert all(cost["text"] in shown for cost in what_if["machines"][0]["costs"])
        await page.shows("#deployed", "^shop 1 deployed")

        shop.cluster.run(shop.cluster.machines[0].die())
        await page.shows("#trouble", "machine core-a is gone")
        await page.shows("#trouble", "db-1 of shop is waiting")
        lines = "[...document.querySelectorAll('#trouble li p')].map((one) => one.textContent).join()"
        await page.until(f"{lines} === {json.dumps(','.join(read_status(shop)['attention']))}")
        await page.resize(390, 800)
        assert await page.list_beyond_edge() == []
        await page.click("core-a", "#trouble")
        await page.shows("#detail", "State gone .* shop_data .* everything")
        assert await page.list_beyond_edge() == []
        await page.click("Drain")
        await page.shows("#actions", "^(Undrain)?$")
        assert page.questions[0].startswith("Drain core-a? It is gone")


async def test_a_search_says_how_much_it_has_found(shop: Shop, journal: Path) -> None:
    write_entries(journal, range(100, 0, -1))  # on each of three machines
    shop.up(1)
    async with open_page(shop.cluster.socket) as page:

        async def search(pattern: str, status: str) -> None:
            await page.js(
                f"document.querySelector('#grep').select(); document.execCommand('insertText', 0, '{pattern}')"
            )
            await page.press("Enter")
            await page.shows("#log-status", status)

        await page.click("shop")
        await page.shows("#log-status", "^The last 200 lines; there are more")
        await search("error", "^The last 200 matching lines; there are more")
        await page.click("Show earlier lines")
        await page.shows("#log-status", r"^300 matching lines\.$")
        assert (await page.text("#lines")).endswith("<b>error</b> 100")
        await search("nothing", r"^No line matches\.$")
        await search(
            "[error", r'^No lines\. the pattern is wrong: "\[error": missing terminating \] for character class$'
        )


@asynccontextmanager
async def relay(source: Path, target: Path) -> AsyncIterator[asyncio.Event]:
    """Pass bytes between two sockets while the event is set. Else they wait, as if a machine had lost its power."""
    (passes := asyncio.Event()).set()

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError):
            while data := await reader.read(65536):
                await passes.wait()
                writer.write(data)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        far_reader, far_writer = await asyncio.open_unix_connection(target)
        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))

    async with await asyncio.start_unix_server(serve, source) as server:
        try:
            yield passes
        finally:
            passes.set()
            server.close_clients()


async def test_silence_is_shown_everywhere_with_its_age_and_all_resumes(shop: Shop, journal: Path) -> None:
    write_entries(journal, range(1))
    shop.up(1)
    async with relay(socket := shop.folder / "relay", shop.cluster.socket) as passes, open_page(socket) as page:
        await page.click("shop")
        await page.shows("#log-status", r"^3 lines\.")
        await page.resize(390, 500)
        await page.js("scrollTo(0, 10000)")
        passes.clear()
        first = await page.shows("#lost", "^Not connected: no answer within 5 s. What you see is from", 12)
        assert await page.js("scrollY > 0 && document.querySelector('#lost').getBoundingClientRect().top === 0")
        assert await page.text("#facts") == ""
        since, age = re.search(r"from (.*), (\d+) s ago", first).groups()
        await page.shows("#lost", f"from {since}, ({'|'.join(str(int(age) + more) for more in range(10, 20))}) s ago")

        write_entries(shop.folder / "later", range(1, 2))
        passes.set()
        await page.until(f"{LIVE} && document.querySelector('#lost').hidden")
        await page.shows("#log-status", r"^6 lines\.$")

        passes.clear()
        await page.click("Overview")
        await page.shows("#trouble", "^The cluster does not answer")
        passes.set()
        await page.shows("#trouble", "^Nothing needs attention")


async def test_each_view_has_an_address(shop: Shop) -> None:
    shop.up(1)
    async with open_page(shop.cluster.socket) as page:
        origin, secret = await page.js("[location.origin, sessionStorage.secret]")
        for text in ("shop", "Machines", "core-b"):
            await page.click(text)
        await page.shows("#detail-title", "core-b")
        await page.js("history.go(-2)")
        await page.shows("#application", "^shop .* Services")
        await page.js("document.body.id = 'before'; location.reload()")
        await page.shows("body:not(#before) #application", "^shop .* Services")
        await page.js("history.go(2)")
        await page.shows("#detail", "^core-b .* ready")

        async with Browser() as other:
            await other.open(f"{origin}/#/applications/shop")
            await other.shows("#lost", "the secret is missing")
            await other.open(f"{origin}/#{secret}")
            await other.shows("#application", "^shop .* Services")
            assert (await other.text("#lost"), await other.js("location.hash")) == ("", "#/applications/shop")
        await page.open(f"{origin}/#/applications/%3Cb%3E%")
        await page.shows("#application", "^The cluster has no application <b>%$")


async def test_on_a_phone_a_service_is_restarted_and_an_update_watched(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    restarted, execute = [], shop.cluster.execute

    def note_restarts(machine: str, request: Request) -> AsyncIterator[Answer]:
        restarted.extend([request.unit] * (request.what == "restart"))
        return execute(machine, request)

    monkeypatch.setattr(shop.cluster.api, "execute", note_restarts)
    for version in (1, 2):
        shop.up(version)
    async with open_page(shop.cluster.socket, "--write") as page:
        await page.resize(390, 800)
        await page.shows("#list", "^shop 2 of 2")
        assert await page.list_beyond_edge() == []
        await page.click("shop")
        await page.shows("#releases", "Roll back to 1")
        assert await page.list_beyond_edge() == []

        await page.js("document.querySelector('#services button').focus()")
        with shop.deploying(3):
            await page.shows("#releases", "^3, current deploying")
            await page.shows("#services", "2 of 2 .* outdated")
            assert re.search(r"shop\s+2/2", shop("status")[1])
            shop.cluster.hold_updates(False)
            await page.shows("#releases", "^3, current deployed")
        assert await page.js(FOCUSED) == "Restart", "the focus has stayed"

        await page.press("Enter")
        await page.shows("#outcome", "^web of shop is restarted")
        assert restarted == [*WEB]


async def test_the_notice_of_a_failover_ends_with_its_application(shop: Shop) -> None:
    deploy_with_standby(shop)
    async with open_page(shop.cluster.socket) as page:
        shop.cluster.run(shop.cluster.machines[0].die())
        assert "VOLUME" not in await page.shows("#trouble", "shop has started on core-[bc] with its standby copy", 60)
        shop.ok("down", "--yes")
        await page.shows("#deployed", "no application")
        assert "has started" not in await page.text("#trouble")
