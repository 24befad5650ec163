# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What users of a service notice of an update and of a changed password: ``make bench-services``.

Three hosts as playbooks/site.yml leaves them. A client asks one replica every 50 ms while it gets an image that takes
20 s to pull. Ten replicas get another password, and another image tag beside it.
"""

import argparse
import json
import math
import statistics
import sys
from pathlib import Path
from typing import Any

import figures
from meter import (
    OUTPUT,
    ROOT,
    BenchError,
    Lab,
    Progress,
    main,
    measured_play,
    metered_lab,
    write_results,
)

sys.path.insert(0, str(ROOT / "tests"))

from support.http_client import Client

CLUSTER = "bsvc"
PORT = 8000
PULL = 20  # seconds
_PLAY_TIMEOUT = 900.0
_IMAGE = "flotilla/busybox:1"

# A registry of one image, whose manifest takes its time.
_REGISTRY = r"""
import gzip, hashlib, http.server, json, subprocess, sys, tarfile, io, time
saved = subprocess.run(["docker", "save", sys.argv[1]], stdout=subprocess.PIPE, check=True).stdout
with tarfile.open(fileobj=io.BytesIO(saved)) as tar:
    [image] = json.load(tar.extractfile("manifest.json"))
    blobs = [tar.extractfile(name).read() for name in [image["Config"], *image["Layers"]]]
blobs = [blobs[0], *(gzip.compress(layer, 1) for layer in blobs[1:])]
named = {f"sha256:{hashlib.sha256(blob).hexdigest()}": blob for blob in blobs}
kind = "application/vnd.docker."
kinds = [kind + "container.image.v1+json"] + [kind + "image.rootfs.diff.tar.gzip"] * len(image["Layers"])
parts = [{"mediaType": k, "size": len(b), "digest": d} for k, (d, b) in zip(kinds, named.items())]
manifest = {"schemaVersion": 2, "mediaType": kind + "distribution.manifest.v2+json"}
manifest |= {"config": parts[0], "layers": parts[1:]}

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body, what = named.get(self.path.rpartition("/")[2], b"{}"), "application/octet-stream"
        if "/manifests/" in self.path:
            body, what = json.dumps(manifest).encode(), manifest["mediaType"]
            time.sleep(float(sys.argv[2]) if self.command == "GET" else 0)
        self.send_response(200)
        self.send_header("Content-Type", what)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Docker-Content-Digest", f"sha256:{hashlib.sha256(body).hexdigest()}")
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)
    do_HEAD = do_GET

http.server.ThreadingHTTPServer(("127.0.0.1", 5000), Handler).serve_forever()
"""

#: What is measured: text, and the most that it may be. A ratio is to what is beside it.
GOALS: dict[str, tuple[str, float]] = {
    "failed": (f"failed answers of one replica while its new image is pulled for {PULL} s", 0),
    "answers": ("answers meanwhile", math.inf),
    "secret": ("ten replicas with another password, beside another image tag", 2.0),
}


def service(name: str, image: str = _IMAGE, **more: Any) -> dict[str, Any]:
    command = ["/bin/sh", "-c", "echo page >/www/index.html; exec httpd -f -p 8080 -h /www"]
    health = {"command": "wget -q -O /dev/null http://127.0.0.1:8080/", "interval": 1}
    return {"name": name, "image": image, "announce": 8080, "command": command, "health": health, **more}


def deploy(lab: Lab, log: Path, *wanted: dict[str, Any]) -> float:
    """Deploy these services and nothing else; the seconds that it took."""
    listen = [{"service": "page", "port": PORT}]
    variables = {
        "service_application": "bench",
        "service_list": list(wanted),
        "service_proxies": [{"name": "front", "listen": listen}],
    }
    play = {
        "hosts": "machines",
        "gather_facts": False,
        "roles": [{"role": "flotilla.cluster.service", "vars": variables}],
    }
    playbook = lab.folder / "services.yml"
    playbook.write_text(json.dumps([play]))
    return measured_play(lab, log, _PLAY_TIMEOUT, playbook=str(playbook)).spent.wall


def update(lab: Lab, log: Path) -> dict[str, list[float]]:
    """One replica gets an image that takes long to pull."""
    lab.on_all("cat >/run/registry.py", stdin=_REGISTRY)
    lab.on_all(f"systemd-run --quiet --unit=slow-registry python3 /run/registry.py {_IMAGE} {PULL}")
    deploy(lab, log, service("page"))
    with Client(lab.address(lab.hosts[0]), PORT) as client:
        seconds = deploy(lab, log, service("page", "127.0.0.1:5000/page:2"))
    if seconds < PULL:
        raise BenchError(f"the update took {seconds:.1f} s, so nothing was pulled")
    return {"failed": [len(client.failures)], "answers": [len(client.answers)]}


def passwords(lab: Lab, log: Path, tries: int) -> tuple[list[float], list[float]]:
    """Seconds for another password of ten replicas, and for another tag of their image."""

    def tried(number: int, tag: int) -> float:
        secret = {"path": "/run/secrets/word", "content": f"word {number}"}
        return deploy(lab, log, service("ten", f"bench-ten:{tag}", replicas=10, parallel=10, files=[secret]))

    lab.on_all("; ".join(f"docker tag {_IMAGE} bench-ten:{number}" for number in range(tries + 1)))
    tried(0, 0)
    tags, secrets = [], []
    for number in range(1, tries + 1):
        tags.append(tried(number - 1, number))
        secrets.append(tried(number, number))
    return secrets, tags


def report(found: dict[str, list[float]], beside: dict[str, list[float]]) -> str:
    rows = [["what", "", "goal", ""]]
    for key, (text, goal) in GOALS.items():
        value = figures.ratio(found[key], beside[key]) if key in beside else statistics.median(found[key])
        wanted = f"{goal:g}" if math.isfinite(goal) else ""
        rows.append([text, f"{value:.2f}" if value % 1 else f"{value:.0f}", wanted, "" if value <= goal else "MISSED"])
    return figures.table(rows)


def bench(options: argparse.Namespace) -> None:
    """Measure, print, keep."""
    progress = Progress()
    (OUTPUT / "logs").mkdir(parents=True, exist_ok=True)
    log = OUTPUT / "logs/services.log"
    with metered_lab(CLUSTER, "bs-", packages="installed") as lab:
        progress.say("running playbooks/site.yml")
        measured_play(lab, log, _PLAY_TIMEOUT)
        found = update(lab, log)
        progress.say(f"{found['failed'][0]} of {found['failed'][0] + found['answers'][0]} requests failed")
        found["secret"], tags = passwords(lab, log, options.tries)
    path = write_results("services", {"found": found, "tags": tags})
    print(f"\n{report(found, {'secret': tags})}\n\nresults: {path}", flush=True)


def parse(arguments: list[str] | None = None) -> argparse.Namespace:
    """Options; bad ones end the program with one sentence."""
    parser = argparse.ArgumentParser(prog="bench_services.py", description="What users notice of services.")
    parser.add_argument("--tries", type=int, default=2, metavar="N", help="changed passwords and tags (%(default)s)")
    options = parser.parse_args(arguments)
    if not 1 <= options.tries <= 20:
        parser.error(f"--tries {options.tries} is not possible: give 1 to 20")
    return options


if __name__ == "__main__":
    chosen = parse()
    sys.exit(main("bench_services.py", lambda: bench(chosen), ValueError))
