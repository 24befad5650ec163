# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What visitors of examples/gallery do and see, through the proxy of any host."""

import contextlib
import http.client
import itertools
import random
import socket
import ssl
import threading
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from support.lab import Lab
from support.wait import wait

DOMAIN = "gallery.example"
PORT = 8000
#: Only a test that fails waits this long. How fast things are is measured by tests/bench.
SECONDS = 600
_TOKEN = "t" * 64  # Django wants the same in a cookie and a header
_JPEG = b"\xff\xd8"


@dataclass
class Traffic:
    """What visitors saw: the versions that answered, and the requests that failed."""

    versions: set[str] = field(default_factory=set)
    failures: list[str] = field(default_factory=list)


@dataclass
class Visitors:
    """Requests go to port 8000, or with ``tls`` by HTTPS. ``pictures`` has each confirmed upload by its number."""

    lab: Lab
    tls: ssl.SSLContext | None = None
    pictures: dict[int, bytes] = field(default_factory=dict)
    _seeds: Iterator[int] = field(default_factory=itertools.count)

    def _request(
        self, host: str, path: str, status: int, body: bytes | None = None, headers: Mapping[str, str] | None = None
    ) -> tuple[bytes, str]:
        """Return the body and the Location of an answer, which must have this status."""
        with contextlib.closing(http.client.HTTPConnection(DOMAIN)) as connection:
            connection.sock = socket.create_connection((self.lab.address(host), 443 if self.tls else PORT), timeout=60)
            if self.tls:
                connection.sock = self.tls.wrap_socket(connection.sock, server_hostname=DOMAIN)
            connection.request("POST" if body else "GET", path, body, headers or {})
            answer = connection.getresponse()
            content = answer.read()
        assert answer.status == status, f"{host} answers {path} with {answer.status}: {content[-500:]!r}"
        return content, answer.getheader("Location", "")

    def get(self, host: str, path: str) -> bytes:
        """Return a page. Raises OSError, HTTPException or AssertionError unless it comes with status 200."""
        return self._request(host, path, 200)[0]

    def ask_version(self, host: str) -> str:
        """Return the version of the replica that answers, which reads the database for that."""
        return self.get(host, "/health").decode()

    def upload(self, host: str) -> int:
        """Upload a new picture of 200 kB, remember it, and return its number."""
        picture = b"P6 256 256 255\n" + random.Random(next(self._seeds)).randbytes(256 * 256 * 3)
        part = b'--boundary\r\nContent-Disposition: form-data; name="original"; filename="noise.ppm"\r\n\r\n'
        headers = {
            "Content-Type": "multipart/form-data; boundary=boundary",
            "Cookie": f"csrftoken={_TOKEN}",
            "X-CSRFToken": _TOKEN,
            "Referer": f"https://{DOMAIN}/",
        }
        location = self._request(host, "/", 302, part + picture + b"\r\n--boundary--\r\n", headers)[1]
        number = int(location.rpartition("#")[2])
        assert number not in self.pictures, f"the database has forgotten picture {number}"
        self.pictures[number] = picture
        return number

    def check(self, hosts: list[str]) -> None:
        """Require each picture ever uploaded, byte for byte and with its thumbnail, and a new upload on each host."""
        for host in hosts:
            self.upload(host)
        for host, (number, picture) in zip(itertools.cycle(hosts), self.pictures.items()):
            assert self.get(host, f"/{number}/original") == picture, f"picture {number} has changed"
            thumbnail = lambda host=host, number=number: self.get(host, f"/{number}/thumbnail")  # noqa: E731
            assert wait(f"the thumbnail of picture {number}", SECONDS, thumbnail, pause=0.5).startswith(_JPEG)

    @contextlib.contextmanager
    def keep_visiting(self) -> Iterator[Traffic]:
        """Ask every host five times a second, and upload now and then, from before the block until after it."""
        traffic, ended = Traffic(), threading.Event()

        def visit(host: str, uploads: bool = False) -> None:
            try:
                traffic.versions.add(self.ask_version(host))
                if uploads:
                    self.upload(host)
            except (OSError, http.client.HTTPException, AssertionError) as error:
                traffic.failures.append(f"{host}: {error!r}")

        def repeat(host: str) -> None:
            for count in itertools.takewhile(lambda _count: not ended.wait(0.2), itertools.count(1)):
                visit(host, uploads=count % 50 == 10)
            visit(host)

        for host in self.lab.hosts:
            visit(host)
        with ThreadPoolExecutor(len(self.lab.hosts)) as pool:
            running = [pool.submit(repeat, host) for host in self.lab.hosts]
            try:
                yield traffic
            finally:
                ended.set()
        for visitor in running:
            visitor.result()
