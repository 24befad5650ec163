# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""acme: obtains certificates from an ACME authority for the hosts of a proxy, and renews them.

One runs for all machines. The authority looks for an answer at each host, and all proxies pass that question on to
where this is announced, unless the proof is a DNS record. Certificates go into the cluster as files, which outlive
the machine that obtained them.
"""

from __future__ import annotations

import base64
import contextlib
import json
import os
import re
import secrets
import shutil
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from functools import partial
from http.client import HTTPException
from pathlib import Path
from urllib.parse import SplitResult, urljoin, urlsplit

from ..client.connection import Connection, read_pieces
from ..client.session import Session, tell
from ..common.limits import Certificate
from ..common.network import certificate_file
from ..messages.errors import CtlError, UsageError
from ..messages.lego_version import OTHER_LEGO
from ..runtime.certificate import read_certificate
from ..runtime.sd_notify import notify
from . import lego
from .acme_account import provide_key
from .acme_advice import find_advised_time
from .acme_responder import CHALLENGES, answer_challenges
from .programs import mesh_address, warn, without_secrets

REACHED = 30.0  # seconds in which all proxies have heard where this answers
LOOK = 3600.0  # seconds between two tries, and that are slept at most, as the clock may be set meanwhile
COMMAND_TIMEOUT = 300.0
#: Seconds for which a new certificate stays, whatever the authority advises: it issues few for a host in a week.
YOUNGEST = 12 * 3600.0
#: Let's Encrypt follows so many redirects, to these schemes and ports.
REDIRECTS, PORTS = 10, {"http": 80, "https": 443}
LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory"
FROM = "# from "  # begins the first line of a certificate's file, which readers of PEM pass over
_STAMP = re.compile(r"^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d ", re.MULTILINE)
_BEFORE = re.compile(r"^.*?urn:ietf:params:acme:error:")
_HINTS = {
    "rateLimited": "wait as long as it says, and use its address for tests (directory_url) until all else works",
    "rejectedIdentifier": "use another authority (directory_url), or a certificate of your own",
    "externalAccountRequired": "use another authority (directory_url), or a certificate of your own",
    "caa": "allow this authority in the CAA record of the host",
    "connection": "open port 80 of all machines of the proxy to the internet",
    "unauthorized": "point the host at the machines of the proxy and nowhere else",
    "dns": "fix the host's DNS records",
    "unrecognized DNS provider": OTHER_LEGO,
}


def refusal(host: str, output: str) -> str:
    """Return why there is no certificate, from lego's last lines, with a hint."""
    reason = _BEFORE.sub("", " ".join(_STAMP.split(output)[-1].split()), count=1)
    hint = next((f": {hint}" for kind, hint in _HINTS.items() if reason.startswith(kind)), "")
    return f"no certificate for {host}: {reason[:300]}{hint}"


def challenge_error(host: str, answers: Mapping[str, str | None], wanted: str) -> str:
    """Return why the authority's HTTP challenge would fail at a host; "" if it would not.

    ``answers`` has what each of its addresses says, None for nothing. One machine of several may be down.
    """
    hint = "point its DNS records at the machines of the proxy"
    if not answers:
        return f"{host} has no address in DNS: {hint}"
    others = [address for address, answer in answers.items() if answer not in (None, wanted)]
    if others:
        return f"{host} leads to {', '.join(others)}, where something else answers on port 80: {hint}"
    if wanted not in answers.values():
        return f"{host} leads to {', '.join(answers)}, where nothing answers on port 80: {hint}, and open that port"
    return ""


def renewal(certificate: Certificate) -> float:
    """Return when the last third of a certificate's life begins, in seconds since the epoch; 0 without one."""
    if certificate.since is None or certificate.until is None:
        return 0.0
    return (certificate.until - (certificate.until - certificate.since) / 3).timestamp()


def _directory(session: Session) -> str:
    return session.options.text("directory") or LETS_ENCRYPT


def _held(path: Path, directory: str) -> Certificate:
    """The certificate that is there; one from elsewhere counts as none, and is served until it is replaced."""
    certificate = read_certificate(path)
    if certificate.problem or path.read_text("utf-8", "replace").startswith(f"{FROM}{directory}\n"):
        return certificate
    return Certificate(str(path))


def _addresses(host: str) -> list[str]:
    try:
        return sorted({str(entry[4][0]) for entry in socket.getaddrinfo(host, 80, type=socket.SOCK_STREAM)})
    except OSError:
        return []


def _connect(address: str, url: SplitResult) -> socket.socket:
    plain = socket.create_connection((address, url.port or PORTS[url.scheme]), 5)
    if url.scheme == "http":
        return plain
    # the authority checks no certificate either: it is asked for the first valid one
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context.wrap_socket(plain, server_hostname=url.hostname)


def _follow(url: SplitResult, location: str) -> SplitResult | None:
    """Return where a redirect leads, if the authority follows it and our answer can be there.

    So whoever has the host cannot have a machine ask for any other path, nor name a server by its address.
    """
    try:
        target = urlsplit(urljoin(url.geturl(), location))
        is_web = target.scheme in PORTS and target.port in (None, *PORTS.values())
    except ValueError:
        return None
    is_name = re.fullmatch(r"([a-z0-9_-]{1,63}[.])+[a-z][a-z0-9-]{0,62}[.]?", target.hostname or "")
    return target if is_web and is_name and target.path == url.path and location.isascii() else None


def _answer(address: str, host: str, path: str) -> str | None:
    """Return what the authority would read for a path, beginning at this address of a host; None for nothing."""
    url = urlsplit(f"http://{host}{path}")
    for _request in range(1 + REDIRECTS):
        server = address if url.hostname == host else str(url.hostname)
        connection = Connection(partial(_connect, server, url), url.netloc)
        try:
            response = connection.ask("GET", f"{path}?{url.query}" if url.query else path)
            location = response.getheader("Location") if response.status in (301, 302, 303, 307, 308) else None
            if not (location and (target := _follow(url, location))):
                # whoever has that address may answer without end
                return next(read_pieces(response), b"").decode("utf-8", "replace")
        except (OSError, HTTPException):
            return None
        finally:
            connection.close()
        url = target
    return ""


class Issuer:
    """Obtains certificates with lego, whose account and answers are in ``directory``."""

    def __init__(self, session: Session, service: str, group: str, directory: Path) -> None:
        self._session = session
        self._service = service
        self._group = group
        self._directory = directory
        self._answers = directory / "www" / CHALLENGES

    @contextlib.contextmanager
    def _announced(self, address: str) -> Iterator[None]:
        """Answer the authority at this machine's address in the cluster's network, and have the proxies know that."""
        with answer_challenges(address, self._answers) as port:
            unit = f"{self._service}.service"
            stream = self._session.client.announce(service=self._service, unit=unit, address=address, port=str(port))
            try:
                yield
            finally:
                stream.close()

    def _check(self, host: str) -> str:
        """Why the authority would not find the answer, as it allows few failed tries."""
        word = secrets.token_hex(16)
        (self._answers / word).write_text(word)
        end = time.monotonic() + REACHED
        while True:
            answers = {address: _answer(address, host, f"/{CHALLENGES}/{word}") for address in _addresses(host)}
            problem = challenge_error(host, answers, word)
            if not problem or not answers or time.monotonic() > end:
                (self._answers / word).unlink()
                return problem
            time.sleep(0.5)

    def obtain(self, hosts: list[str]) -> dict[str, Certificate]:
        """Obtain certificates and store them in the cluster; returns the error for each host that got none."""
        if not hosts:
            return {}
        if self._session.options.text("dns"):
            return {host: self._obtain(host) for host in hosts}
        if not (address := mesh_address()):
            problem = "this machine is not in the cluster's network: see 'journalctl -u flotilla-supervisor'"
            return {host: Certificate(host, problem=f"no certificate for {host}: {problem}") for host in hosts}
        with self._announced(address):
            problems = {host: self._check(host) for host in hosts}
            return {
                host: Certificate(host, problem=problem) if problem else self._obtain(host)
                for host, problem in problems.items()
            }

    def schedule(self, certificate: Certificate) -> float:
        """Return when to renew a certificate: by its age, or sooner if the authority asks for that."""
        if certificate.since is None or (by_age := renewal(certificate)) <= time.time():
            return 0.0
        trusted = self._session.options.text("authority")
        advised = find_advised_time(Path(certificate.name), _directory(self._session), trusted, self._directory)
        return min(by_age, max(advised, certificate.since.timestamp() + YOUNGEST))

    def _challenge(self) -> list[str]:
        """Return lego's options for how it proves that a host is ours."""
        options = self._session.options
        if not options.text("dns"):
            return ["--http", f"--http.webroot={self._directory / 'www'}"]
        resolvers = [f"--dns.resolvers={one}" for one in options.text("dns-resolvers").split(",") if one]
        return [f"--dns={options.text('dns')}", *resolvers, *["--dns.disable-cp"] * bool(resolvers)]

    def _obtain(self, host: str) -> Certificate:
        options = self._session.options
        try:
            program = lego.program(options.text("lego-url"), options.text("lego-sha256"))
            provide_key(self._directory, _directory(self._session), options.text("email"))
        except (CtlError, OSError) as error:
            return Certificate(host, problem=f"no certificate for {host}: {error}")
        words = [program, "--accept-tos", f"--email={options.text('email')}", f"--path={self._directory}", "--pem"]
        words += [f"--server={_directory(self._session)}"]
        words += [f"--domains={host}", *self._challenge(), "run"]
        authority = options.text("authority")
        hidden = json.loads(Path(file).read_bytes()) if (file := options.text("dns-environment")) else {}
        environment = {**os.environ, **hidden, **({"LEGO_CA_CERTIFICATES": authority} if authority else {})}
        try:
            done = subprocess.run(
                words,
                env=environment,
                capture_output=True,
                text=True,
                timeout=COMMAND_TIMEOUT * (1 + 3 * bool(options.text("dns"))),
                check=False,
            )
        except (OSError, subprocess.TimeoutExpired) as exc:
            return Certificate(host, problem=f"no certificate for {host}: {exc}")
        if "acme:error:accountDoesNotExist" in done.stderr:  # the authority is a new one: so is the account then
            shutil.rmtree(self._directory / "accounts")
        if done.returncode != 0:
            return Certificate(host, problem=refusal(host, without_secrets(done.stderr, hidden.values())))
        path = self._directory / "certificates" / f"{host.replace('*', '_')}.pem"
        content = base64.b64encode(f"{FROM}{_directory(self._session)}\n".encode() + path.read_bytes()).decode()
        name = f"{self._group}/{certificate_file(host)}"
        self._session.client.put_file({"name": name, "content": content, "mode": "0400", "versioned": False})
        tell(f"{host} has a new certificate")
        return read_certificate(path)


def acme(session: Session, arguments: list[str]) -> int:
    if len(arguments) < 3 or not session.options.text("email"):
        raise UsageError("give --email, SERVICE, FOLDER and one HOST or more")
    service, folder, hosts = arguments[0], Path(arguments[1]), arguments[2:]
    while not folder.is_dir():  # it comes with the proxy of this machine
        time.sleep(0.2)
    certificates = {host: _held(folder / certificate_file(host), _directory(session)) for host in hosts}
    issuer = Issuer(session, service, folder.name, Path(os.environ.get("RUNTIME_DIRECTORY", ".")))
    # A host that has had a certificate may have lost its domain. That is no failure of the others, or of a release.
    if missing := [host for host, certificate in certificates.items() if certificate.until is None]:
        # a host that gets none keeps no other from being renewed
        certificates |= issuer.obtain([host for host, one in certificates.items() if renewal(one) <= time.time()])
        if problems := [certificates[host].problem for host in missing if certificates[host].problem]:
            raise CtlError("\n".join(problems))
    notify("READY=1")
    while True:
        due = {host: issuer.schedule(certificate) for host, certificate in certificates.items()}
        failing: dict[str, str] = {}
        for host, certificate in issuer.obtain([host for host, at in due.items() if at <= time.time()]).items():
            if certificate.problem:
                due[host], failing[host] = time.time() + LOOK, certificate.problem
                tell(f"{certificate.problem} (trying again in an hour)")
            else:
                due[host], certificates[host] = renewal(certificate), certificate
        warn(f"the certificate of {host} is not renewed: {problem}" for host, problem in failing.items())
        rest = min(max(min(due.values()) - time.time(), 0), LOOK)
        if session.options.on("idle-in-shell"):
            sys.stdout.flush()
            os.execv("/bin/sh", ["sh", "-c", f'sleep {rest:.1f}; exec "$@"', "sh", *sys.argv])
        time.sleep(rest)
