# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Units that roles write: they are started for ever, and have the rights that they need."""

import re
import subprocess
from pathlib import Path

import jinja2
import pytest
from support import debian
from support.etcd import free_port
from support.wait import wait

ROOT = Path(__file__).resolve().parent.parent.parent
# where it is said in a drop-in, so that a change restarts nothing
DROP_INS = {
    "etcd.service.j2": "roles/etcd/templates/flotilla.conf.j2",
    "rootless-system.service.j2": "plugins/plugin_utils/_plan/docker.py",
}
UNITS = sorted(
    path
    for path in ROOT.glob("roles/*/templates/*.service.j2")
    # docker.service starts this one again
    if "Restart=always" in path.read_text() and path.name != "rootless-user.service.j2"
)


@pytest.mark.parametrize("path", UNITS, ids=lambda path: path.name)
def test_a_service_that_restarts_does_so_for_ever(path: Path) -> None:
    """By default systemd gives up on one that has ended five times in ten seconds."""
    texts = [path.read_text(), (ROOT / DROP_INS[path.name]).read_text() if path.name in DROP_INS else ""]
    assert any("\nStartLimitIntervalSec=0\n" in text.replace("\\n", "\n") for text in texts)


MOST = {
    "etcd.service.j2": 14,
    "fleet.service.j2": 26,
    "flotilla-discovery.service.j2": 14,
    "flotilla-discovery-store.service.j2": 14,
    "flotilla-etcd-gateway.service.j2": 14,
    "flotilla-firewall.service.j2": 32,
    "flotilla-issuer@.service.j2": 6,
    "flotilla-member.service.j2": 22,
    "flotilla-netboot-dhcp.service.j2": 24,
    "flotilla-netboot-http.service.j2": 14,
    "flotilla-supervisor.service.j2": 62,
    "flotilla-proxy.service.j2": 50,
    "flotilla-tunnel.service.j2": 65,
}
"""What a service that is taken over could do, in tenths, as systemd rates it: 0 nothing, 100 all. May only shrink."""


class _Anything(jinja2.ChainableUndefined):
    """Stands for every variable: a path as text, empty as a list. No right depends on one."""

    def __str__(self) -> str:
        return "/x"

    def __call__(self, *_arguments: object) -> tuple[()]:
        return ()


def rendered(path: Path) -> str:
    environment = jinja2.Environment(undefined=_Anything, trim_blocks=True)
    environment.filters["comment"] = "# {}".format
    return environment.from_string(path.read_text()).render()


def test_every_service_that_stays_is_rated() -> None:
    staying = {path.name for path in ROOT.glob("roles/*/templates/*.service.j2") if "oneshot" not in path.read_text()}
    # docker needs the namespaces that others are forbidden; it runs as a user without rights
    assert staying - {"rootless-user.service.j2", "rootless-system.service.j2"} == set(MOST)


@pytest.mark.parametrize(("name", "most"), MOST.items())
def test_services_have_no_more_rights_than_they_had(name: str, most: int, tmp_path: Path) -> None:
    (template,) = ROOT.glob(f"roles/*/templates/{name}")
    unit = tmp_path / template.stem.replace("@", "@1")
    unit.write_text(rendered(template))
    debian.install("systemd")
    command = ["systemd-analyze", "security", "--offline=true", "--no-pager", f"--threshold={most}", str(unit)]
    rated = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    held = [line for line in rated.stdout.splitlines() if "✓" not in line]
    assert rated.returncode == 0, "\n".join([*held, rated.stderr])


def test_a_fleetd_that_has_crashed_gets_its_sandbox_only_once() -> None:
    """Each takes seconds of the machine's lease while the kernel is busy with the mounts of containers."""
    unit = rendered(ROOT / "roles/fleet/templates/fleet.service.j2")
    commands = re.findall(r"(?m)^Exec(StopPost|Condition|StartPre|Start)=([-@:+!]*)", unit)
    assert [name for name, prefixes in commands if "+" not in prefixes] == ["Start"]


def test_a_member_of_etcd_that_is_cut_off_keeps_its_term(tmp_path: Path) -> None:
    """With a higher one it would depose the leader at its return. Before 3.5, etcd's default is to raise it."""
    unit = rendered(ROOT / "roles/etcd/templates/etcd.service.j2")
    fixed = re.findall(r"(?m)^ +(--[a-z-]+=\w+) \\$", unit)  # the others depend on variables
    client, own, silent = (f"http://127.0.0.1:{free_port()}" for _port in range(3))
    command = [
        *(debian.program("etcd", "etcd-server"), *fixed, "--name=own", f"--data-dir={tmp_path}/data"),
        *(f"--listen-client-urls={client}", f"--advertise-client-urls={client}", f"--listen-peer-urls={own}"),
        *(f"--initial-advertise-peer-urls={own}", f"--initial-cluster=own={own},silent={silent}"),
        *("--heartbeat-interval=10", "--election-timeout=50", f"--log-outputs={tmp_path}/log"),
    ]

    def read_terms() -> list[str]:
        terms = re.findall(r"is starting a new election at term (\d+)", (tmp_path / "log").read_text())
        return terms if len(terms) >= 3 else []

    with subprocess.Popen(command) as member:
        try:
            terms = wait("three elections", 60, read_terms, pause=0.05)
        finally:
            member.kill()
    assert len(set(terms)) == 1
