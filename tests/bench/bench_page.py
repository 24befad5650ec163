# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The page of ``flotilla web`` with a large cluster, and what it costs fleetd.

Machines and units are records on a real etcd. fleetd's API is a process of its own, whose memory and processor time are
those of the page. Everything shares this machine, the browser too.

    .venv/bin/python tests/bench/bench_page.py --machines 300 --units 3000
"""

import argparse
import asyncio
import os
import re
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / folder) for folder in ("src", "tests", "tests/bench", "tests/fleet", "tests/page")]

from aiohttp import web  # noqa: E402
from bench_scale import cpu, put_many  # noqa: E402
from browser import Browser  # noqa: E402
from simulated import SimulatedCluster, machine  # noqa: E402
from support import debian  # noqa: E402
from support.etcd import EtcdProcess  # noqa: E402

from flotilla.etcd import Etcd  # noqa: E402
from flotilla.fleetd.api.app import make_app, make_runner  # noqa: E402
from flotilla.fleetd.api.registry import Registry  # noqa: E402
from flotilla.store.keys import Keys  # noqa: E402

KEYS = Keys("/page/")
LIVE = "document.querySelector('body[data-live]')"
SECONDS = 20
CHANGES = 10


def tell(name: str, value: float) -> None:
    print(f"  {name:40} {value:10.1f}", flush=True)


async def serve(url: str, socket: str) -> None:
    """What fleetd has for the page."""
    runner = make_runner(make_app(Registry(Etcd([url]), KEYS), "f" * 32))
    await runner.setup()
    await web.UnixSite(runner, socket).start()
    print("ready", flush=True)
    await asyncio.Event().wait()


def memory(pid: int) -> int:
    """KiB that belong to the process alone."""
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text(encoding="ascii")
    return sum(map(int, re.findall(r"^Private_\w+: +(\d+) kB$", lines, re.MULTILINE)))


async def start(*words: str) -> tuple[asyncio.subprocess.Process, str]:
    """A Python process and its first line."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, *words), cwd=ROOT / "src", stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    return process, (await process.stdout.readline()).decode().strip()


async def measure(url: str, folder: Path, machines: int, units: int) -> None:
    client = Etcd([url], timeout=30)
    cluster = SimulatedCluster(client, KEYS)
    present = [machine(number) for number in range(1, machines + 1)]
    await cluster.add_machines(*present)
    places = {f"web@{number}.service": present[number % machines].id for number in range(units)}
    await put_many(client, [one for name, place in places.items() for one in cluster.operations(name, place)])
    api, _ready = await start(str(Path(__file__)), "--serve", url, str(folder / "s"))
    page, address = await start(
        "-m", "flotilla.cli.flotilla.main", f"--endpoint=unix://{folder}/s", "web", "--no-browser"
    )
    try:
        async with Browser() as browser:
            tell("memory_before_kib", memory(api.pid))
            used = cpu(api.pid)
            await browser.open(address)
            await browser.until(LIVE, 120)
            tell("drawn_ms", await browser.js("performance.now()"))
            tell("drawn_fleetd_cpu_ms", 1000 * (cpu(api.pid) - used))
            await browser.open("about:blank")
            again = []
            for _number in range(5):
                await browser.open(address)
                await browser.until(LIVE, 120)
                again.append(await browser.js("performance.now()"))
                await browser.open("about:blank")
            tell("drawn_again_median_ms", sorted(again)[2])
            await asyncio.sleep(2)
            tell("memory_no_page_kib", memory(api.pid))
            await browser.open(address)
            await browser.until(LIVE, 120)
            await asyncio.sleep(2)
            tell("memory_page_kib", memory(api.pid))
            used, began = cpu(api.pid), time.monotonic()
            await asyncio.sleep(SECONDS)
            tell("idle_fleetd_cpu_percent", 100 * (cpu(api.pid) - used) / (time.monotonic() - began))
            seen = []
            used, began = cpu(api.pid), time.monotonic()
            for name, place in list(places.items())[:CHANGES]:
                target = next(one for one in present if one.id != place)
                written = time.monotonic()
                await cluster.move(name, place, target.id)
                await browser.until(f"document.getElementById('unit:{name}').place.machine === '{target.id}'")
                seen.append(time.monotonic() - written)
                await asyncio.sleep(1)
            tell("change_seen_median_ms", 1000 * sorted(seen)[CHANGES // 2])
            tell("change_seen_most_ms", 1000 * max(seen))
            tell("one_move_a_second_fleetd_cpu_percent", 100 * (cpu(api.pid) - used) / (time.monotonic() - began))
    finally:
        for process in (page, api):
            with suppress(ProcessLookupError):
                process.kill()
            await process.communicate()
        await client.close()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--machines", type=int, default=300)
    parser.add_argument("--units", type=int, default=3000)
    parser.add_argument("--serve", nargs=2, metavar=("ETCD", "SOCKET"), help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.serve:
        asyncio.run(serve(*options.serve))
    program = debian.program("etcd", "etcd-server")
    with tempfile.TemporaryDirectory() as name:
        server = EtcdProcess(program, Path(name) / "etcd")
        server.start()
        print(f"{options.machines} machines, {options.units} units, load {os.getloadavg()[0]:.1f}")
        try:
            asyncio.run(measure(server.url, Path(name), options.machines, options.units))
        finally:
            server.stop()
    return 0


if __name__ == "__main__":
    sys.exit(main())
