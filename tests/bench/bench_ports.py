# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Requests a second at a published port, beside docker's own and beside an earlier commit: ``make bench-ports``.

wrk on this computer asks nginx on the first of three hosts. Each commit has hosts of its own, and they take turns.
"""

import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path

import figures
from bench_again import checked_out
from bench_network import LOG, Play, player
from meter import BenchError, Lab, Progress, main, metered_lab, write_results

# isort: split
from support import debian, peers

BEFORE = os.environ.get("BEFORE", "c9fdd6ba")
# Short turns, as the speed of a virtual computer changes from one second to the next.
ROUNDS, SECONDS = 41, 1
# Each leads to a port of its own in the container. Else the connections that have ended on one way, and are in
# TIME_WAIT there, hold up those of the next way that have the same source port. That slows docker's port too.
NEAR, FAR, DOCKERS = 8080, 8081, 8082
NGINX = """error_log stderr; pid /tmp/pid; events {} http { access_log off; keepalive_requests 1000000;
client_body_temp_path /tmp/a; proxy_temp_path /tmp/b; fastcgi_temp_path /tmp/c; uwsgi_temp_path /tmp/d;
scgi_temp_path /tmp/e; server { listen 80; listen 81; listen 82; return 200 ok; } }"""
#: The options of wrk for each way in which clients ask.
CLIENTS = {"connections that last": (), "a connection for each request": ("--header", "Connection: close")}
#: What is measured, and what it is compared with.
PAIRS = (
    ("at the replica's machine", "docker's own port"),
    (f"at the replica's machine, {BEFORE}", "docker's own port"),
    ("at another machine", f"at another machine, {BEFORE}"),
)


def deploy(lab: Lab, play: Play) -> None:
    """Set the hosts up, and have one container behind published ports and behind one of docker."""
    play("site.yml")
    lab.on(lab.hosts[0], "systemctl mask nginx; apt-get install --yes --quiet --no-install-recommends nginx-light")
    lab.on(lab.hosts[0], "cat >/usr/local/lib/nginx.conf", stdin=NGINX)
    peers.prepare(lab)
    command = "nginx -e stderr -c /usr/local/lib/nginx.conf -g 'daemon off;'"
    ports = [f"{NEAR}:80", f"{FAR}:81", {"published": DOCKERS, "target": 82, "mode": "host"}]
    ours = {"web": {"constraints": {"machine_id": lab.machine_id(lab.hosts[0])}}}
    path = lab.folder / "shop/compose.yaml"
    path.parent.mkdir()
    path.write_text(json.dumps({"services": {"web": peers.peer("", command=command, ports=ports)}, "x-flotilla": ours}))
    play("compose.yml", compose=str(path))


def count_requests(place: str, options: tuple[str, ...]) -> float:
    """Return the requests a second at ``ADDRESS:PORT``. Raises BenchError if any has failed."""
    words = ["wrk", "--threads=1", "--connections=16", f"--duration={SECONDS}s", *options, f"http://{place}/"]
    said = subprocess.check_output(words, text=True)
    if "errors" in said or "Non-2xx" in said or not (found := re.search(r"Requests/sec: *(\S+)", said)):
        raise BenchError(f"requests to {place} have failed: {said}")
    return float(found[1])


def bench() -> None:
    """Measure, print, keep."""
    debian.install("wrk")
    progress, found = Progress(), defaultdict[str, list[float]](list)
    LOG.parent.mkdir(parents=True, exist_ok=True)
    with (
        tempfile.TemporaryDirectory() as tree,
        metered_lab("bports", "bp-", packages="installed") as new,
        metered_lab("bold", "bo-", packages="installed") as old,
    ):
        deploy(new, player(new, "playbooks"))
        deploy(old, player(old, f"{tree}/playbooks", **checked_out(Path(tree), BEFORE)))
        places = {"docker's own port": f"{new.addresses[0]}:{DOCKERS}"}
        for suffix, lab in (("", new), (f", {BEFORE}", old)):
            places[f"at the replica's machine{suffix}"] = f"{lab.addresses[0]}:{NEAR}"
            places[f"at another machine{suffix}"] = f"{lab.addresses[1]}:{FAR}"
        for clients, options in CLIENTS.items():
            progress.say(f"{clients}: {ROUNDS} rounds")
            for _round in range(ROUNDS):
                for what, place in places.items():
                    found[f"{what}; {clients}"].append(count_requests(place, options))
    rows = [["requests a second", "ours", "beside", "", "ratio"]]
    for clients in CLIENTS:
        for what, other in PAIRS:
            ours, beside = found[f"{what}; {clients}"], found[f"{other}; {clients}"]
            medians = [f"{statistics.median(side):.0f}" for side in (ours, beside)]
            rows.append([f"{what}; {clients}", *medians, other, f"{figures.ratio(ours, beside):.2f}"])
    print(f"\n{figures.table(rows)}\n\nthe goal is 0.95 or more; results: {write_results('ports', found)}")


if __name__ == "__main__":
    sys.exit(main("bench_ports.py", bench))
