# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Clusters by name: how they get one, and that a name leads to that cluster alone."""

import json
import sys
from pathlib import Path

import pytest
from ctl_runner import Ctl

from flotilla.cli.fleetctl.main import main, read_words
from flotilla.cli.flotilla.web import Upstream
from flotilla.client.session import Session


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    return tmp_path / "config" / "fleetctl"


def written(folder: Path, name: str, text: str) -> Path:
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{name}.conf").write_text(text)
    return folder / f"{name}.conf"


def test_a_cluster_gets_a_name_and_is_reached_by_it(
    ctl: Ctl, folder: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    told = ctl.ok("cluster", "add", "prod", "--ca-file=here/ca.pem", "--ssh-options=-i 'a b'")
    assert told == "Cluster prod has 3 machines: fleetctl --cluster=prod list-machines\n"
    assert (folder / "prod.conf").read_text().splitlines() == [
        f"FLEETCTL_ENDPOINT=unix://{ctl.server.path}",
        f"FLEETCTL_CA_FILE={Path.cwd()}/here/ca.pem",
        """FLEETCTL_SSH_OPTIONS='-i '"'"'a b'"'"''""",
    ]
    assert main(["--cluster=prod", "list-machines", "--no-legend", "--fields=ip"]) == 0
    monkeypatch.setenv("FLEETCTL_CLUSTER", "prod")
    assert main(["list-machines", "--no-legend", "--fields=ip"]) == 0
    assert capfd.readouterr().out == "10.78.0.11\n10.78.0.12\n10.78.0.13\n" * 2
    assert main(["cluster"]) == 0
    assert "prod\tunix://" in capfd.readouterr().out


def test_a_file_that_is_elsewhere_can_be_given_a_name(ctl: Ctl, folder: Path, tmp_path: Path) -> None:
    (tmp_path / "made-by-site.conf").write_text(f"# ours\n\nFLEETCTL_ENDPOINT=unix://{ctl.server.path}\n")
    assert main([f"--cluster={tmp_path}/made-by-site.conf", "cluster", "add", "prod"]) == 0
    assert (folder / "prod.conf").read_text() == f"FLEETCTL_ENDPOINT=unix://{ctl.server.path}\n"


def test_a_name_leads_to_that_cluster_alone(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The environment's tunnel belongs to another cluster; flags go over both."""
    written(folder, "prod", "FLEETCTL_ENDPOINT=https://prod:49153\nFLEETCTL_REQUEST_TIMEOUT=3\n")
    monkeypatch.setenv("FLEETCTL_TUNNEL", "staging")
    options = read_words(["--cluster=prod", "--request-timeout=5", "list-units"])[1]
    assert (options.text("endpoint"), options.text("tunnel")) == ("https://prod:49153", "")
    assert options.seconds("request-timeout") == 5
    # What gets a name is what the flags say, whatever cluster is in use.
    monkeypatch.setenv("FLEETCTL_CLUSTER", "prod")
    assert read_words(["cluster", "add", "new", "--tunnel=core-01"])[1].given == {"tunnel"}


def test_what_leads_nowhere_is_not_kept(ctl: Ctl, folder: Path) -> None:
    assert main(["cluster", "add", "prod", "--endpoint=unix:///none"]) == 1
    assert main(["cluster", "add", "prod"]) == 2
    assert ctl("cluster", "add", "a/b")[0] == 2
    assert not folder.exists()


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("FLEETCTL_ENPOINT=x", "line 1 of {} is 'FLEETCTL_ENPOINT=x', not one of FLEETCTL_ENDPOINT, "),
        ("\nFLEETCTL_TUNNEL=a b", "line 2 of {} is 'FLEETCTL_TUNNEL=a b'"),
        ("FLEETCTL_TUNNEL='a", "line 1 of {} is"),
        (None, "there is no cluster prod, as there is no file {}: known are other"),
    ],
)
def test_files_that_cannot_be_used(
    folder: Path, capfd: pytest.CaptureFixture[str], text: str | None, words: str
) -> None:
    path = written(folder, "prod", text or "")
    if text is None:
        path.unlink()
        written(folder, "other", "")
    assert main(["--cluster=prod", "list-units"]) == 1
    assert capfd.readouterr().err.startswith(words.format(path))


def test_completion_offers_clusters(ctl: Ctl, folder: Path) -> None:
    written(folder, "prod", "")
    line = "fleetctl --cluster="
    assert ctl.ok("__complete", str(len(line)), "", line) == "--cluster=prod\n"


@pytest.fixture
def ssh(ctl: Ctl, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Reaches but core-02, and notes how it is called. It tells no settings, so its tunnels are not shared."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "ssh").write_text(
        f'#!/bin/sh\n[ "$1" != -G ] || exit\necho "$@" >> {tmp_path}/calls\n'
        'while [ $# -gt 1 ]; do [ "$1" = -L ] && link="${2%%:*}"; shift; done\n'
        f'[ "$1" != core-01 ] || exit 255\n[ -z "$link" ] || {{ ln -s {ctl.server.path} "$link"; exec sleep 60; }}\n'
    )
    (tmp_path / "bin" / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:/usr/bin:/bin")


def test_a_tunnel_through_the_first_host_that_answers(ctl: Ctl, ssh: None, tmp_path: Path) -> None:
    flags = ("--tunnel=core-01,core-02", "--ssh-options=-i '/my key'")
    assert ctl.ok(*flags, "list-machines", "--fields=ip", "--no-legend").count("10.78.0.1") == 3
    ctl.ok(*flags, "ssh", "f3", "uptime")
    last = (tmp_path / "calls").read_text().splitlines()[-1]
    assert last.startswith("-i /my key -o ConnectTimeout=10 -o ProxyCommand=ssh -i '/my key' ")
    assert last.endswith("-W '[%h]:%p' -- core-02 -- 10.78.0.13 uptime")


def test_a_tunnel_that_ends_is_opened_anew(ctl: Ctl, ssh: None, tmp_path: Path) -> None:
    options = read_words([f"--endpoint=unix://{ctl.server.path}", "--tunnel=core-01, core-02", "journal"])[1]
    session = Session(options)
    try:
        assert len(session.client.machines()) == 3
        session.mend()
        assert len((tmp_path / "calls").read_text().splitlines()) == 2  # it was not to be mended
        assert session._tunnel is not None
        session._tunnel.close()
        session.mend()
        assert len(session.client.machines()) == 3
        session._tunnel.close()
        connection, response = Upstream(session).request("GET", "/fleet/v1/machines", 5)
        assert len(json.loads(response.read())["machines"]) == 3
        connection.close()
        assert options.text("tunnel") == "core-02"
    finally:
        session.close()


def test_a_tunnel_is_not_used_between_bind_and_listen(ctl: Ctl, ssh: None, tmp_path: Path) -> None:
    """On a busy computer ssh may stand still there: its socket exists, and refuses."""
    bind = "import socket, sys; socket.socket(socket.AF_UNIX).bind(sys.argv[1])"
    late = f"{sys.executable} -c '{bind}' \"$link\"; sleep 0.5; ln -sf"
    program = tmp_path / "bin" / "ssh"
    program.write_text(program.read_text().replace("ln -s", late))
    assert ctl.ok("--tunnel=core-02", "list-machines").count("10.78.0.1") == 3


def test_a_path_that_leads_nowhere(folder: Path, capfd: pytest.CaptureFixture[str]) -> None:
    assert main([f"--cluster={folder}/fleetctl.conf", "list-machines"]) == 1
    assert f"there is no file {folder}/fleetctl.conf" in capfd.readouterr().err
