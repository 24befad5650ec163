# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""fleetctl check: what old unit files need, found in their text alone."""

from pathlib import Path

import pytest

from flotilla.cli.fleetctl.check import findings
from flotilla.cli.fleetctl.main import main

UNITS = Path(__file__).resolve().parents[1] / "oldunits/units"


def needs(text: str, name: str = "a.service") -> list[tuple[int, str, bool]]:
    """Line, the first words and whether the variable provides it, of each finding."""
    return [(found.line, found.what, found.provided) for found in findings(name, text)]


@pytest.mark.parametrize(
    ("line", "what"),
    [
        ("ExecStart=/bin/echo $COREOS_PRIVATE_IPV4", "COREOS_PRIVATE_IPV4 in /etc/environment"),
        ("ExecStop=/usr/bin/etcdctl -C 172.17.42.1:4001 rm /a", "etcdctl with the commands of etcd's v2 API"),
        ("User=core", "a user core"),
        ("ExecStart=/bin/cat /home/core/a", "/home/core"),
        ("ExecStart=/usr/bin/curl http://a/", "/usr/bin/curl, which a small Debian lacks"),
        ("ExecStart=/bin/sh -c 'ifconfig eth0'", "ifconfig, which a small Debian lacks"),
        ("ExecStart=/usr/bin/fleetctl list-units", "/usr/bin/fleetctl"),
    ],
)
def test_what_the_variable_provides(line: str, what: str) -> None:
    assert needs(f"[Service]\n{line}\n") == [(2, what, True)]


@pytest.mark.parametrize(
    ("line", "what"),
    [
        ("ExecStart=/usr/bin/docker run -rm a", "a docker that takes -rm with one dash"),
        ("ExecStart=/usr/bin/docker run -i --rm -volumes-from b a", "a docker that takes -volumes-from with one dash"),
        ("Environment=ETCD=http://127.0.0.1:4001", "etcd without encryption at http://127.0.0.1:4001"),
        ("ExecStart=/usr/bin/docker run a -etcd=%H:2379/v2", "etcd without encryption at %H:2379"),
        ("ExecStart=/opt/bin/tool", "/opt/bin/tool, which nobody has put there"),
        ("ExecStart=/usr/bin/rkt run a", "/usr/bin/rkt, which was part of CoreOS"),
        ("ExecStart=/usr/bin/docker tag -f a b", "docker tag -f, which docker no longer knows"),
    ],
)
def test_what_has_to_be_written_anew(line: str, what: str) -> None:
    assert needs(f"[Service]\n{line}\n") == [(2, what, False)]


@pytest.mark.parametrize(
    "line",
    [
        "ExecStart=/usr/bin/docker run -it --rm --name a -p 4001:80 -e A=1 b",
        "ExecStart=/usr/bin/docker run --rm a /bin/tool -name b",
        "ExecStart=/bin/sh -c 'echo curled /home/corentin'",
        "ExecStart=/bin/sh -c 'ETCDCTL_API=3 etcdctl put a b'",
        "User=www-data",
    ],
)
def test_what_is_fine(line: str) -> None:
    assert needs(f"[Unit]\nAfter=etcd.service flanneld.service\nRequires=docker.service\n[Service]\n{line}\n") == []


def test_dependencies() -> None:
    text = "[Unit]\nRequires=docker.service etcd.service\nBindsTo=flanneld.service\nRequires=etcd2.service\n"
    assert needs(text) == [
        (2, "etcd.service, which only members of etcd have", True),
        (3, "flanneld.service, a network between containers", False),
        (4, "etcd2.service, which only members of etcd have", True),
    ]


def test_each_line_that_needs_it_is_named_once() -> None:
    text = "[Service]\nExecStartPre=/bin/sh -c 'wget a; wget b'\nExecStart=/usr/bin/etcdctl ls\nExecStop=wget c\n"
    assert [(line, what.split(",")[0].split()[0]) for line, what, _provided in needs(text)] == [
        (2, "wget"),
        (3, "etcdctl"),
        (4, "wget"),
    ]


def test_a_line_in_a_long_command_is_named() -> None:
    text = "# a comment\n[Service]\n\nExecStart=/bin/sh -c 'true; \\\n  true; \\\n  docker run -rm \\\n -name b a'\n"
    assert needs(text) == [
        (6, "a docker that takes -rm with one dash", False),
        (7, "a docker that takes -name with one dash", False),
    ]


def test_a_user_may_not_read_the_key_for_etcdctl() -> None:
    found = needs("[Service]\nUser=www-data\nExecStart=/usr/bin/etcdctl get /a\nExecStop=etcdctl rm /a\n")
    told = "etcdctl as user www-data, who may not read the key"
    assert {(3, told, False), (4, told, False)} <= set(found)


def test_files_and_requirements_that_cannot_be() -> None:
    assert needs("[Service]\nExecStart\n")[0][::2] == (2, False)
    both = needs("[Service]\nExecStart=/bin/true\n[X-Fleet]\nGlobal=true\nMachineOf=b.service\n")
    assert both == [(4, "what cannot be: Global cannot be used with Peers", False)]
    assert needs("[X-Fleet]\nX-MachineOf=b.service\n") == [
        (2, "X-MachineOf in [X-Fleet], which fleet never knew", False)
    ]


def test_a_folder_of_units(tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "more").mkdir()
    (tmp_path / "good.service").write_text("[Service]\nExecStart=/bin/true\n")
    (tmp_path / "more/old.service").write_text("[Service]\nUser=core\nExecStart=/bin/true\n")
    (tmp_path / "README.md").write_text("no unit")
    monkeypatch.chdir(tmp_path)
    assert main(["check", "."]) == 1
    told = "./more/old.service:2: needs a user core; write a user that your machines have, or set fleet_coreos_compat\n"
    assert capsys.readouterr().out == f"{told}1 of 2 units need no change, 1 more with fleet_coreos_compat\n"
    assert main(["check", "--compat", "good.service", "more"]) == 0
    assert capsys.readouterr().out == "2 of 2 units need no change\n"


def test_a_file_that_cannot_be_read_does_not_end_the_check(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "a.service").symlink_to("nowhere")
    (tmp_path / "b.service").write_text("[Service]\nExecStart=/bin/true\n")
    assert main(["check", str(tmp_path)]) == 1
    told = capsys.readouterr()
    assert told.err == f"cannot read {tmp_path}/a.service: No such file or directory\n"
    assert told.out == "1 of 2 units need no change\n"


@pytest.mark.parametrize(
    ("name", "text", "what"),
    [
        ("my web.service", "[Service]\nExecStart=/bin/true\n", "another name: invalid character ' ' in unit name"),
        ("README.md", "no unit", 'another name: invalid unit type: "md"'),
        ("a.service", "# nothing yet\n", "an option, and has none"),
    ],
)
def test_what_fleetctl_start_would_refuse(name: str, text: str, what: str) -> None:
    assert needs(text, name) == [(1, what, False)]


def test_most_old_units_run_unchanged_where_the_variable_is_set() -> None:
    """What tests/oldunits starts on real hosts, judged by its text."""
    paths = sorted(UNITS.glob("*/*"))
    judged = [findings(path.name, path.read_bytes()) for path in paths]
    assert len(paths) == 58
    assert sum(not found for found in judged) < 25
    assert sum(all(item.provided for item in found) for found in judged) >= 45
