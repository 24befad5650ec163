# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When certificates are renewed, and why there may be none. molecule/services has a real authority."""

import datetime
import http.client
import os
import socket
import ssl
import subprocess
import sys
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from flotilla.cli.fleetctl.commands import GLOBAL_FLAGS
from flotilla.cli.node import VERBS
from flotilla.client.flags import Options
from flotilla.client.session import Session
from flotilla.common.limits import Certificate
from flotilla.messages.errors import CtlError
from flotilla.node import acme
from flotilla.node.acme import challenge_error, refusal, renewal
from flotilla.node.acme_responder import CHALLENGES, answer_challenges

NOW = datetime.datetime.now(datetime.UTC)
DAY = datetime.timedelta(days=1)

# what lego 4.9 says
LIMITED = """2026/12/20 08:25:44 [INFO] [shop.example] acme: Obtaining bundled SAN certificate
2026/12/20 08:25:44 Could not obtain certificates:
	acme: error: 429 :: POST :: https://ca.example/new-order :: urn:ietf:params:acme:error:rateLimited :: too many
 certificates already issued for: shop.example
"""


def test_a_certificate_is_renewed_in_the_last_third_of_its_life() -> None:
    certificate = Certificate("x", since=NOW - 10 * DAY, until=NOW + 80 * DAY)
    assert renewal(certificate) == pytest.approx((NOW + 50 * DAY).timestamp())
    assert renewal(Certificate("x", problem="no such file")) == 0


@pytest.mark.parametrize(
    ("answers", "problem"),
    [
        ({"192.0.2.1": "word"}, ""),
        ({"192.0.2.1": None, "192.0.2.2": "word"}, ""),
        ({}, "shop.example has no address in DNS: "),
        ({"192.0.2.1": "word", "192.0.2.9": "<html>"}, "shop.example leads to 192.0.2.9, where something else answers"),
        ({"192.0.2.1": None, "192.0.2.2": None}, "shop.example leads to 192.0.2.1, 192.0.2.2, where nothing answers"),
    ],
)
def test_a_host_has_to_lead_here(answers: dict[str, str | None], problem: str) -> None:
    told = challenge_error("shop.example", answers, "word")
    assert told.startswith(problem)
    assert bool(told) == bool(problem)


def test_a_refusal_is_told_with_its_cure() -> None:
    assert refusal("shop.example", LIMITED) == (
        "no certificate for shop.example: rateLimited :: too many certificates already issued for: shop.example:"
        " wait as long as it says, and use its address for tests (directory_url) until all else works"
    )
    assert refusal("a", "lego: nothing to say\n") == "no certificate for a: lego: nothing to say"


def test_a_host_that_gets_no_certificate_any_more_is_only_a_warning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    known = {
        "new.example": Certificate("x", since=NOW, until=NOW + 90 * DAY),
        "old.example": Certificate("x", since=NOW - 80 * DAY, until=NOW + 10 * DAY),
        "gone.example": Certificate("x", since=NOW - 91 * DAY, until=NOW - DAY),
    }
    for host in known:
        (tmp_path / f"{host}.pem").write_text(f"{acme.FROM}{acme.LETS_ENCRYPT}\n")
    asked: list[str] = []

    def obtain(_issuer: acme.Issuer, hosts: list[str]) -> dict[str, Certificate]:
        asked.extend(hosts)
        return {host: Certificate(host, problem=f"{host} leads elsewhere" if "gone" in host else "") for host in hosts}

    monkeypatch.setattr(acme, "read_certificate", lambda path: known[path.stem])
    monkeypatch.setattr(acme.Issuer, "obtain", obtain)
    options = Options([*GLOBAL_FLAGS, *VERBS["acme"].flags])
    options.put("email", "ops@shop.example")
    monkeypatch.setenv("RUNTIME_DIRECTORY", str(tmp_path))
    monkeypatch.setattr(acme, "notify", asked.append)
    monkeypatch.setattr(acme, "time", SimpleNamespace(time=time.time, sleep=sys.exit))
    with pytest.raises(SystemExit):
        acme.acme(Session(options), ["front-acme", str(tmp_path), *known])
    assert asked == ["READY=1", "old.example", "gone.example"]
    told = (tmp_path / "warning").read_text()
    assert told == "the certificate of gone.example is not renewed: gone.example leads elsewhere\n"


TESTS = "https://acme-staging-v02.api.letsencrypt.org/directory"


@pytest.mark.parametrize(
    ("text", "directory", "is_kept"),
    [
        (f"# from {acme.LETS_ENCRYPT}\n", "", True),
        (f"# from {TESTS}\n", TESTS, True),
        (f"# from {TESTS}\n", "", False),
        ("# from role service\n", "", False),
        ("-----BEGIN CERTIFICATE-----\n", "", False),
    ],
)
def test_a_certificate_from_elsewhere_is_replaced_before_the_unit_is_up(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, directory: str, is_kept: bool
) -> None:
    def ready(_text: str) -> None:
        raise CtlError("is up")

    (tmp_path / "a.pem").write_text(text)
    monkeypatch.setattr(acme, "read_certificate", lambda _path: Certificate("x", since=NOW, until=NOW + 90 * DAY))
    monkeypatch.setattr(acme.Issuer, "obtain", lambda _self, _hosts: {"a": Certificate("a", problem="was asked")})
    monkeypatch.setattr(acme, "notify", ready)
    options = Options([*GLOBAL_FLAGS, *VERBS["acme"].flags])
    options.put("email", "ops@shop.example")
    options.put("directory", directory)
    with pytest.raises(CtlError, match="is up" if is_kept else "was asked"):
        acme.acme(Session(options), ["front-acme", str(tmp_path), "a"])


@pytest.mark.parametrize(
    ("sent", "answer"),
    [
        (b"HTTP/1.0 200 OK\r\nContent-Length: 4\r\n\r\nword", "word"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 999999999999999\r\n\r\n" + b"x" * 70000, "x" * 65536),
        (b"SSH-2.0\r\n", None),
    ],
    ids=["ours", "endless", "no HTTP"],
)
def test_what_a_host_answers(sent: bytes, answer: str | None, monkeypatch: pytest.MonkeyPatch) -> None:
    near, far = socket.socketpair()
    with far:
        far.sendall(sent)
        monkeypatch.setattr(socket, "create_connection", lambda *_: near)
        assert acme._answer("192.0.2.1", "shop.example", "/word") == answer
        first, *headers = far.recv(1000).splitlines()
        assert (first, b"Host: shop.example" in headers) == (b"GET /word HTTP/1.1", True)


def redirect(location: str) -> bytes:
    return f"HTTP/1.0 301 Moved\r\nLocation: {location}\r\nContent-Length: 5\r\n\r\nmoved".encode()


WORD, FIRST = b"HTTP/1.0 200 OK\r\nContent-Length: 4\r\n\r\nword", ("192.0.2.1", 80)
NOT_FOLLOWED = ("//a.example:81/word", "ftp://a.example/word", "//192.0.2.2/word", "/other", "//[/word", "//a.b:x/word")


@pytest.mark.parametrize(
    ("sent", "asked", "answer"),
    [
        ([redirect("https://shop.example/word"), WORD], [FIRST, ("192.0.2.1", 443)], "word"),
        ([redirect("//www.shop.example/word?a"), WORD], [FIRST, ("www.shop.example", 80)], "word"),
        ([*[redirect("/word")] * 10, WORD], [FIRST] * 11, "word"),
        ([redirect("/word")] * 11, [FIRST] * 11, ""),
        *(([redirect(location)], [FIRST], "moved") for location in NOT_FOLLOWED),
    ],
    ids=["to HTTPS", "to another name", "ten times", "for ever", *NOT_FOLLOWED],
)
def test_redirects_are_followed_as_by_the_authority(sent, asked, answer, tmp_path, monkeypatch) -> None:
    """Each connection is a pair of sockets. At port 443 it has a certificate that nobody trusts, for another name."""

    def serve(far, port, text):
        if port == 443:
            key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-keyout", "-"]
            command = ["openssl", "req", "-x509", "-nodes", "-subj", "/CN=balancer", *key]
            (tmp_path / "pem").write_bytes(subprocess.run(command, capture_output=True, check=True).stdout)
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(tmp_path / "pem")
            far = context.wrap_socket(far, server_side=True)
        with far:
            far.recv(1000)
            far.sendall(text)

    def connect(place, _seconds):
        near, far = socket.socketpair()
        threading.Thread(target=serve, args=(far, place[1], sent[len(places)]), daemon=True).start()
        places.append(place)
        return near

    places = []
    monkeypatch.setattr(socket, "create_connection", connect)
    assert (acme._answer("192.0.2.1", "shop.example", "/word"), places) == (answer, asked)


def test_the_responder_serves_tokens_alone_at_one_address_and_not_as_root(tmp_path: Path) -> None:
    def ask(path: str, address: str = "127.0.0.2") -> tuple[int, bytes]:
        connection = http.client.HTTPConnection(address, port, timeout=30)
        connection.request("GET", f"/{CHALLENGES}/{path}")
        with connection.getresponse() as answer:
            return answer.status, answer.read()

    (tmp_path / "account").write_text("key")
    with answer_challenges("127.0.0.2", folder := tmp_path / "answers") as port:
        for name, mode in (("to-ken_1", 0o644), ("closed", 0o000)):  # root reads a file whatever its mode is
            (folder / name).write_text("answer")
            os.chmod(folder / name, mode)
        assert ask("to-ken_1") == (200, b"answer")
        assert {*map(ask, ("closed", "", "missing", "../account", "%2e%2e/account"))} == {(404, b"")}
        with pytest.raises(ConnectionRefusedError):
            ask("to-ken_1", "127.0.0.1")
    with pytest.raises(ConnectionRefusedError):
        ask("to-ken_1")
