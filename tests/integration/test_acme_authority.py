# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Accounts and early renewals with Debian's lego and a real authority on the loopback, which takes any proof."""

import math
import os
import subprocess
import sys
import time
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from support import debian
from support.pebble import authority

from flotilla.cli.fleetctl.commands import GLOBAL_FLAGS
from flotilla.cli.node import VERBS
from flotilla.client.flags import Options
from flotilla.node import acme, acme_account, acme_advice

EMAIL, DAY = "ops@shop.example", 86400


@pytest.fixture(autouse=True)
def _machine(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{debian.unpack('lego') / 'usr/bin'}:{os.environ['PATH']}")
    monkeypatch.setenv("PEBBLE_VA_ALWAYS_VALID", "1")
    (tmp_path / "files.key").write_text("of the cluster")
    monkeypatch.setattr(acme_account, "KEY", tmp_path / "files.key")


def obtain(pebble, folder, email=EMAIL):
    """Return the issuer of a unit that has just started in a folder, and the certificate that it obtains."""
    options = Options([*GLOBAL_FLAGS, *VERBS["acme"].flags])
    for name, value in (("email", email), ("directory", pebble.url), ("authority", str(pebble.trusted))):
        options.put(name, value)
    (folder / "www").mkdir(parents=True)
    session = SimpleNamespace(options=options, client=SimpleNamespace(put_file=lambda _file: None))
    issuer = acme.Issuer(session, "front-acme", "shop-tls", folder)
    certificate = issuer._obtain("shop.example")
    assert certificate.problem == ""
    return issuer, certificate


def test_the_unit_needs_only_pythons_own_library():
    code = f"import sys; sys.path.insert(0, {str(Path(acme.__file__).parents[2])!r}); import flotilla.node.acme"
    subprocess.run([sys.executable, "-IS", "-c", code], check=True)


def test_all_units_of_a_cluster_have_one_account_and_another_cluster_has_its_own(tmp_path):
    def count_accounts():
        return (tmp_path / "pebble.log").read_text().count("accounts in memory")

    with authority("127.0.0.71", tmp_path) as pebble:
        issuer, certificate = obtain(pebble, tmp_path / "shop")
        obtain(pebble, tmp_path / "blog", "ops@blog.example")
        assert count_accounts() == 1
        (tmp_path / "files.key").write_text("of another cluster")
        obtain(pebble, tmp_path / "other")
        assert count_accounts() == 2
    assert issuer.schedule(certificate) == acme.renewal(certificate), "by its age, as the authority is gone"


@pytest.mark.slow
def test_a_certificate_that_the_authority_revokes_is_renewed_early(tmp_path, monkeypatch):
    with authority("127.0.0.72", tmp_path, 90 * DAY) as pebble:
        issuer, certificate = obtain(pebble, folder := tmp_path / "shop")
        ask = partial(acme_advice.find_advised_time, Path(certificate.name), pebble.url, str(pebble.trusted), folder)
        assert time.time() + 50 * DAY < (usual := issuer.schedule(certificate)) <= ask() < math.inf
        words = ["lego", f"--email={EMAIL}", f"--path={folder}", f"--server={pebble.url}", "--domains=shop.example"]
        environment = {**os.environ, "LEGO_CA_CERTIFICATES": str(pebble.trusted)}
        subprocess.run([*words, "revoke", "--keep"], env=environment, check=True)
        assert issuer.schedule(certificate) == usual, "the last answer is kept"
        monkeypatch.setattr(acme_advice, "KEPT_SECONDS", 0)
        assert ask() < time.time()
        assert issuer.schedule(certificate) == certificate.since.timestamp() + acme.YOUNGEST
