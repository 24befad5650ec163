# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands of etcd's v2 API that old units call, on a real etcd that knows users."""

import io
import json
import sys
import threading
import time
import typing as t
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.fleet import roles as fleet_etcd_roles
from ansible_collections.flotilla.cluster.tests.unit.plugins.conftest import run_module as run_module
from support.etcd import EtcdProcess, running_etcd
from support.wait import wait

from flotilla.node import etcdctl

pytestmark = pytest.mark.etcd

MACHINE = "a" * 32
USER = f"fleet-machine-{MACHINE}"
Call = Callable[..., tuple[int, str, str]]


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    yield from running_etcd(tmp_path_factory.mktemp("etcdctl"))


@pytest.fixture
def call(
    etcd: EtcdProcess,
    run_module: Callable[..., dict[str, t.Any]],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> Call:
    """Runs a command line as a unit does: exit status, output, errors."""
    login = {"username": "root", "password": "secret"}
    users = [{"name": name, "password": "secret"} for name in ("root", "fleet-engine", "fleet-api", USER)]
    roles = fleet_etcd_roles([MACHINE], units=True)
    assert "msg" not in run_module("etcd_auth", endpoints=[etcd.url], roles=roles, users=users, **login)
    (tmp_path / "credentials").write_text(f"api=fleet-api:secret\nmachine={USER}:secret\n")
    settings = {
        "etcd_servers": json.dumps(["http://127.0.0.1:1", etcd.url]),
        "etcd_credentials": tmp_path / "credentials",
        "public_ip": "127.0.0.1",
    }
    (tmp_path / "fleet.conf").write_text("# fleet\n" + "".join(f"{key}={text}\n" for key, text in settings.items()))
    monkeypatch.setattr(etcdctl, "SETTINGS", str(tmp_path / "fleet.conf"))
    monkeypatch.setenv("ETCDCTL_API", "2")

    def run(*words: str, stdin: str = "") -> tuple[int, str, str]:
        monkeypatch.setattr(sys, "argv", ["etcdctl", *words])
        monkeypatch.setattr(sys, "stdin", io.StringIO(stdin))
        capsys.readouterr()
        status = etcdctl.main()
        said = capsys.readouterr()
        return status, said.out, said.err

    assert run("rm", "--recursive", "/t")[0] in (0, 4)
    return run


def test_keys_are_set_read_listed_and_removed(call: Call) -> None:
    address = '{"host": "core-01", "port": 80}'
    assert call("set", "/t/web/1", address, "--ttl", "60") == (0, f"{address}\n", "")
    assert call("-C", "172.17.42.1:4001", "set", "-ttl=60", "t/web/2", stdin="piped")[:2] == (0, "piped\n")
    assert call("get", "/t/web/1") == (0, f"{address}\n", "")
    assert call("ls", "/t")[1] == "/t/web\n"
    assert call("ls", "-p", "--recursive", "/t/")[1] == "/t/web/\n/t/web/1\n/t/web/2\n"
    assert call("rm", "/t/web") == (4, "", "Error:  102: Not a file (/t/web)\n")
    assert call("rm", "/t/web/1")[0] == 0
    assert call("get", "/t/web/1") == (4, "", "Error:  100: Key not found (/t/web/1)\n")
    assert call("rm", "/t/web", "--recursive")[0] == 0
    assert call("ls", "/t/web")[0] == 4


def test_what_has_to_be_there_or_not(call: Call) -> None:
    assert call("update", "/t/a", "1")[0] == 4
    assert call("mk", "/t/a", "1")[0] == 0
    assert call("mk", "/t/a", "2") == (4, "", "Error:  105: Key already exists (/t/a)\n")
    assert call("update", "/t/a", "3")[0] == 0
    assert call("get", "/t/a")[1] == "3\n"


def test_folders(call: Call) -> None:
    assert call("mkdir", "/t/empty")[0] == 0
    assert call("mkdir", "/t/empty")[0] == 4
    assert call("ls", "/t/empty") == (0, "", "")
    assert call("ls", "/t")[1] == "/t/empty\n"
    assert call("set", "/t/empty/no/more", "1")[0] == 0
    assert call("rmdir", "/t/empty") == (4, "", "Error:  108: Directory not empty (/t/empty)\n")
    assert call("rm", "/t/empty/no/more")[0] == 0
    assert call("rmdir", "/t/empty")[0] == 0


def test_a_key_with_a_time_to_live_goes(call: Call) -> None:
    assert call("set", "/t/short", "1", "--ttl", "1")[0] == 0
    wait("the key has expired", 20, lambda: call("get", "/t/short")[0] != 0)


def test_a_watch_ends_with_the_first_change(call: Call, etcd: EtcdProcess) -> None:
    settings = etcdctl.settings_of(Path(etcdctl.SETTINGS).read_text())
    other = etcdctl.Keys(settings, (USER, "secret"))

    def write() -> None:
        for number in range(50):  # until the watch, which begins at some time, has seen one
            other.write("/t/watched/one", str(number))
            time.sleep(0.1)
            if done.is_set():
                return

    done = threading.Event()
    writer = threading.Thread(target=write)
    writer.start()
    status, out, _err = call("watch", "--recursive", "/t/watched")
    done.set()
    writer.join()
    other.close()
    assert status == 0
    assert out.strip().isdigit()


def test_nothing_reaches_the_keys_of_fleet(call: Call, run_module: Callable[..., dict[str, t.Any]]) -> None:
    assert call("set", "/_coreos.com/fleet/unit/evil.service", "{}")[0] == 0
    assert call("set", "/../fleet/unit/evil.service", "{}")[0] == 0
    (server,) = json.loads(etcdctl.settings_of(Path(etcdctl.SETTINGS).read_text())["etcd_servers"])[1:]
    login = {"endpoints": [server], "username": "root", "password": "secret"}
    found = run_module("etcd_kv_info", prefixes=["/"], **login)
    assert found["kvs"]
    assert [kv["key"] for kv in found["kvs"] if not kv["key"].startswith(f"{etcdctl.PREFIX}/")] == []


@pytest.mark.parametrize(
    "words",
    [
        ("set",),
        ("set", "/t/a", "1", "--ttl", "soon"),
        ("ls", "--odd"),
        ("mkdir", "/t/a", "--ttl", "3"),
        ("exec-watch", "/t"),
    ],
)
def test_what_makes_no_sense_is_refused(call: Call, words: tuple[str, ...]) -> None:
    status, out, err = call(*words)
    assert (status, out) == (1, "")
    assert err.startswith("Error:  ")


def test_only_units_of_fleet_get_these_commands(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "web@1.service").symlink_to("/nowhere")
    unit = "0::/system.slice/system-web.slice/web@1.service\n"
    assert etcdctl.in_unit(unit, str(tmp_path))
    assert not etcdctl.in_unit("0::/system.slice/cron.service\n", str(tmp_path))
    assert not etcdctl.is_v2(["get", "/a"], "")
    assert etcdctl.is_v2(["get", "/a"], "2")
    assert not etcdctl.is_v2(["get", "/a"], "3")
    assert etcdctl.is_v2(["-peers", "http://a:4001", "--debug", "ls"], "2")
    assert not etcdctl.is_v2(["snapshot", "save", "x"], "2")
    assert not etcdctl.is_v2(["--endpoints", "get", "put", "get", "x"], "2")
