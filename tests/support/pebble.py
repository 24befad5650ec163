# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""pebble, the ACME authority for tests, and its DNS server, run on this machine."""

import contextlib
import json
import os
import subprocess
import urllib.parse
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from support import debian, go_programs
from support.wait import wait

VERSION = "2.10.3"
MODULE = "github.com/letsencrypt/pebble/v2"
PROGRAMS = ("pebble", "pebble-challtestsrv")
BLOCKED = "blocked.example"
PORT, DNS, DNS_CONTROL, CONTROL = 14000, 14053, 14055, 14015


@dataclass(frozen=True)
class Authority:
    """``url`` is its directory's, ``trusted`` its own certificate, ``roots`` what its certificates are checked with."""

    url: str
    trusted: Path
    roots: Path

    def lead_to(self, address: str) -> None:
        """Have all names lead to this address, as the authority sees it."""
        body = json.dumps({"ip": address}).encode()
        control = f"http://{urllib.parse.urlsplit(self.url).hostname}:{DNS_CONTROL}"
        urllib.request.urlopen(f"{control}/set-default-ipv4", body, timeout=30).close()


@contextlib.contextmanager
def authority(address: str, folder: Path, seconds: int | None = None) -> Iterator[Authority]:
    """Run an authority that hosts reach at this address of the machine.

    :arg seconds: the lifetime of its certificates. Debian's pebble is too old to set one, so with this argument a newer
        one is built with Go.
    """
    debian.install("curl", "openssl")
    programs = go_programs.build(MODULE, VERSION, PROGRAMS) if seconds else debian.unpack("pebble") / "usr/bin"
    trusted, key, roots = folder / "pebble.pem", folder / "pebble.key", folder / "roots.pem"
    words = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble -keyout {key} -out {trusted}".split()
    subprocess.run([*words, "-addext", f"subjectAltName=IP:{address}"], check=True, capture_output=True)
    settings = {
        "listenAddress": f"{address}:{PORT}",
        "managementListenAddress": f"{address}:{CONTROL}",
        "certificate": str(trusted),
        "privateKey": str(key),
        "httpPort": 80,
        "tlsPort": 443,
        "domainBlocklist": [BLOCKED],
        "retryAfter": {"authz": 1, "order": 1},
        "profiles": {"default": {"description": "for tests", "validityPeriod": seconds}},
    }
    (folder / "pebble.json").write_text(json.dumps({"pebble": settings}))
    # the options differ between versions
    usage = subprocess.run([programs / "pebble-challtestsrv", "-h"], capture_output=True, text=True, check=False).stderr
    wanted = dict.fromkeys(("http01", "https01", "tlsalpn01", "doh", "defaultIPv6"), "")
    wanted |= {"dnsserver": f"{address}:{DNS}", "dns01": f"{address}:{DNS}", "management": f"{address}:{DNS_CONTROL}"}
    commands = [
        ["pebble-challtestsrv", *(f"-{name}={value}" for name, value in wanted.items() if f"-{name}" in usage.split())],
        ["pebble", f"-config={folder}/pebble.json", f"-dnsserver={address}:{DNS}"],
    ]
    environment = {**os.environ, "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0"}
    with (folder / "pebble.log").open("w") as log, contextlib.ExitStack() as stack:
        for program, *options in commands:
            process = subprocess.Popen([str(programs / program), *options], env=environment, stdout=log, stderr=log)
            stack.callback(process.wait)
            stack.callback(process.terminate)
        fetch = f"curl -sf --cacert {trusted} https://{address}:{CONTROL}/roots/0 -o {roots}".split()
        wait("pebble's root certificate", 120, lambda: subprocess.run(fetch, check=False).returncode == 0)
        yield Authority(f"https://{address}:{PORT}/dir", trusted, roots)
