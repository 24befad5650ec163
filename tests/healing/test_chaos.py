# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Random faults under an application with a database and HTTPS, whose client checks every acknowledged write.

``make chaos``: CHAOS_RUNS seeds (1) from TEST_SEED on, each with CHAOS_SECONDS of faults (60; in the suite 15).
"""

import calendar
import contextlib
import http.client
import itertools
import json
import os
import random
import re
import ssl
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from support.lab import Lab
from support.peers import Application
from support.seed import SEED
from support.shop_with_data import Shop
from support.sick_machines import FAULTS, app, fault, faults, free_address, requesting
from support.wait import wait

pytestmark = pytest.mark.usefixtures("no_earlier_faults")
RUNS = int(os.environ.get("CHAOS_RUNS", "1"))
SECONDS = float(os.environ.get("CHAOS_SECONDS", "15"))
KINDS = (*FAULTS, "power cut", "drain")


class Row(NamedTuple):
    """``acknowledged`` is in seconds since the epoch; ``writer`` names the database's process."""

    number: int
    acknowledged: float
    writer: str


def ask(address: str, context: ssl.SSLContext, path: str) -> dict[str, Any]:
    """The answer of the site; {} if it has none."""
    connection = http.client.HTTPSConnection(address, timeout=5, context=context)
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("GET", path, headers={"Host": "shop.example"})
        if (answer := connection.getresponse()).status == 200:
            return dict(json.load(answer))
    return {}


@contextlib.contextmanager
def broken(lab: Lab, host: str, kind: str) -> Iterator[None]:
    if kind == "power cut":
        lab.kill(host)
        yield
        lab.revive()
    elif kind == "drain":
        lab.fleetctl(f"drain {host}", check=False)
        yield
        lab.fleetctl(f"undrain {host}")
    else:
        with contextlib.ExitStack() as stack:
            for one in [host, lab.others(host)[0]] if kind == "etcd stalls" else [host]:
                stack.enter_context(fault(lab, one, kind))
            yield


def deploy(shop: Application, folder: Path) -> ssl.SSLContext:
    subject = ("-subj", "/CN=shop.example", "-addext", "subjectAltName=DNS:shop.example")
    files = ("-keyout", str(folder / "site.key"), "-out", str(folder / "site.crt"))
    subprocess.run(["openssl", "req", "-x509", "-nodes", *subject, *files], capture_output=True, check=True)
    tls = {"certificate": (folder / "site.crt").read_text(), "key": (folder / "site.key").read_text()}
    web = {"listen": [{"host": "shop.example", "tls": tls}], "floating": {"address": free_address(shop.lab)}}
    services = {
        "web": app("web", environment={"DB": "db"}, deploy={"replicas": 2}),
        "db": app("db", volumes=["d:/data"]),
    }
    shop.deploy(services, ours={"web": web, "db": {"standby": "10s"}}, volumes={"d": {}})
    context = ssl.create_default_context(cafile=folder / "site.crt")
    wrap = context.wrap_socket
    context.wrap_socket = lambda sock, **_named: wrap(sock, server_hostname="shop.example")  # type: ignore[misc, assignment, method-assign]
    return context


@pytest.mark.parametrize("number", range(RUNS))
def test_no_write_is_lost_beyond_what_was_stated(shop: Application, lab: Lab, tmp_path: Path, number: int) -> None:
    print(f"TEST_SEED={SEED + number}", flush=True)
    chance, context, address = random.Random(SEED + number), deploy(shop, tmp_path), free_address(lab)
    rows, numbers, end = list[Row](), itertools.count(1), time.monotonic() + SECONDS

    def write() -> bool:
        if said := ask(address, context, f"/rows/{(row := next(numbers))}"):
            rows.append(Row(row, time.time(), said["writer"]))
        return bool(said)

    def has_copy() -> bool:
        record = Shop(lab, shop.folder).records()["shop_d"]
        return bool(record["standby"]) and "standby copy fails" not in record["error"]

    lost = set[Row]()
    with requesting(write):
        while time.monotonic() < end:
            host = shop.host("db") if chance.random() < 0.7 else chance.choice(lab.hosts)
            with broken(lab, host, kind := chance.choice(KINDS)):
                time.sleep(seconds := chance.choice((5, 20, 35)))
            wait("machines without faults", 700, lambda: not faults(lab), pause=2)
            wait("a standby copy", 200, has_copy, pause=2)
            acknowledged = rows[:]
            kept = {*wait("the site", 120, lambda: ask(address, context, "/rows/"), pause=1)["rows"]}
            new = {row for row in acknowledged if row.number not in kept} - lost
            stated = re.findall(r"with its standby copy of (\S+ \S+) UTC", shop.flotilla("volume", "ls"))
            print(
                f"{kind} on {host} for {seconds} s: {len(new)} of {len(acknowledged)} rows lost, {stated}", flush=True
            )
            since = calendar.timegm(time.strptime(stated[0], "%Y-%m-%d %H:%M:%S")) if stated else time.time()
            assert all(row.acknowledged >= since for row in new)
            lost |= new
    writers = [writer for writer, _rows in itertools.groupby(row.writer for row in rows)]
    assert len(writers) == len(set(writers)), "two databases have taken writes in turn"
