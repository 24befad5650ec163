# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The secrets of applications, from ``flotilla secret`` to the files on the machines."""

import io
import json
import re
import sys
from unittest.mock import AsyncMock, patch

import pytest
import yaml
from ansible.parsing.vault import VaultLib, VaultSecret
from shop import WEB, Shop
from test_streams import ENTRY, write_journalctl
from test_viewer import as_viewer

from flotilla.etcd import Unreachable
from flotilla.fleetd.api import logs
from flotilla.fleetd.host.systemd import Systemd
from flotilla.fleetd.releases.secrets import SecretStore
from flotilla.fleetd.releases.status_mask import UNMASKED, StatusMask
from flotilla.plan.secrets import Mask
from flotilla.supervisor.calls import shorten

USES = "environment: {URL: 'db://shop:${PASSWORD}@db'}"


def read_files(shop: Shop) -> str:
    """All that the machine of the first replica has for it."""
    (machine,) = (one for one in shop.cluster.machines if WEB[0] in one.systemd.active)
    names = set(re.findall(r"[\w.-]+@\w+", shop.content() + shop.spec().to_json()))
    return "".join(path.read_text() for path in (machine.directory / "files").rglob("*") if path.name in names)


def give_input(monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(text.encode())))


def test_a_secret_reaches_its_service_and_nothing_shows_it(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.write(1, "other: {image: x}", USES)
    assert "flotilla secret set PASSWORD" in shop.refused("up")
    give_input(monkeypatch, "canary-1\n")
    said = [shop.ok("secret", "set", "PASSWORD"), shop.ok("up")]
    assert "db://shop:canary-1@db" in read_files(shop)

    shop.cluster.run(shop.cluster.store.prune("shop"))
    said.append(shop.ok("secret", "set", "PASSWORD=canary-2"))
    assert "Release 2 of shop is up." in said[-1]
    assert "db://shop:canary-2@db" in read_files(shop)
    assert shop.starts("shop-other@1.service") == 1
    assert "keeps its value" in shop.ok("secret", "set", "PASSWORD=canary-2")

    (shop.folder / ".env").write_text("PASSWORD=canary-stale\n")
    said.append(shop.ok("up"))
    assert "the cluster's secret is used for PASSWORD, and the local value is not" in said[-1]
    assert "up to date at release 2" in said[-1]
    said += [
        shop.ok("config"),
        shop.ok("history"),
        shop.ok("secret", "ls"),
        shop.ok("up", "--dry-run", "--format=json"),
    ]
    stored = shop.cluster.run(shop.cluster.store.etcd.prefix(shop.cluster.store.keys.prefix)).kvs
    assert not any("canary" in text for text in (*said, *(str(kv.value) for kv in stored)))

    assert "PASSWORD is used by web" in shop.refused("secret", "rm", "--yes", "PASSWORD")
    assert "get their earlier values, until the next deployment: PASSWORD" in shop.refused("rollback")
    shop.ok("rollback", "--yes")
    assert "canary-1" in read_files(shop)
    shop.ok("down", "-v")
    assert [one["name"] for one in json.loads(shop.ok("secret", "ls", "--format=json"))] == ["PASSWORD"]
    shop.ok("secret", "rm", "--yes", "PASSWORD")
    assert shop.files() == []


def test_a_generated_value_stays_and_ansible_reads_the_export(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def export() -> dict[str, str]:
        give_input(monkeypatch, "a long passphrase")
        text = VaultLib([("default", VaultSecret(b"a long passphrase"))]).decrypt(shop.ok("secret", "export"))
        return dict(yaml.load(text, yaml.BaseLoader))

    odd = 'two\nlines, "{{ quoted }}" \\ \U0001f511'
    shop.write(1)
    shop.ok("secret", "set", "--generate", "KEY")
    shop.ok("secret", "set", f"ODD={odd}")
    first = export()
    assert re.fullmatch("[A-Za-z0-9]{64}", first["KEY"])
    assert first["ODD"] == odd
    assert "keeps its value" in shop.ok("secret", "set", "--generate", "KEY")
    assert export() == first
    give_input(monkeypatch, "short")
    assert "give at least 12" in shop.refused("secret", "export")


def test_nothing_is_generated_that_data_may_need(shop: Shop) -> None:
    shop.up(1, web="environment: {PASSWORD: chosen}")
    assert "services run with a value of PASSWORD already" in shop.refused("secret", "set", "--generate", "PASSWORD")
    (shop.folder / ".env").write_text("KEY=local\n")
    assert "--from-env KEY" in shop.refused("secret", "set", "--generate", "KEY")
    with (shop.folder / "compose.yaml").open("a") as file:
        file.write("\nx-flotilla: {backup: {repository: 'sftp:b:/b', password: '${RESTIC}'}}")
    assert "is the password of the backups" in shop.refused("secret", "set", "--generate", "RESTIC")
    assert json.loads(shop.ok("secret", "ls", "--format=json")) == []


def test_a_secret_in_an_image_is_refused(shop: Shop) -> None:
    shop.write("${TAG}")
    shop.ok("secret", "set", "TAG=canary")
    said = shop.refused("up")
    assert ("TAG" in said, "image" in said, "canary" in said) == (True, True, False)
    assert shop.cluster.units() == {}


def test_an_external_secret_is_a_file(shop: Shop) -> None:
    shop.write(1, web="secrets: [api_key]")
    with (shop.folder / "compose.yaml").open("a") as file:
        file.write("\nsecrets: {api_key: {external: true}}")
    assert "flotilla secret set api_key" in shop.refused("up")
    shop.ok("secret", "set", "api_key=canary")
    shop.ok("up")
    assert "/run/secrets/api_key" in shop.spec().to_json()
    assert "canary" in read_files(shop)


@pytest.mark.parametrize(
    ("keys", "place"),
    [
        ("labels: {token: 'a ${KEY}'}", "labels"),
        ("command: '--password=${KEY}'", "the first word of a command without entrypoint"),
        ("entrypoint: ['run ${KEY}']", "the first word of entrypoint"),
        ("healthcheck: {test: [CMD, 'ping ${KEY}']}", "the first word of healthcheck"),
        ("hostname: '${KEY}'", "hostname"),
    ],
)
def test_a_secret_that_an_engine_would_log_is_refused(shop: Shop, keys: str, place: str) -> None:
    shop.write(1, web=keys)
    shop.ok("secret", "set", "KEY=canary")
    assert f"{place} has the secret KEY" in shop.refused("up")
    shop.up(1, web="entrypoint: [run], command: '--password=${KEY}', healthcheck: {test: 'ping ${KEY}'}")


def test_what_a_program_prints_of_a_secret_is_masked(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.write(1, web=USES)
    shop.ok("secret", "set", "PASSWORD=canary/1")
    shop.ok("up")
    shop.cluster.journal = "cannot connect to db://shop:canary%2F1@db with canary/1"
    shop.cluster.fail("web:2")
    shop.write(2, web=USES)
    entry = ENTRY.replace("it says why", shop.cluster.journal)
    write_journalctl(shop, monkeypatch, f"echo '{entry}'")
    for said in (shop.refused("up"), shop.ok("history"), shop.ok("logs")):
        assert "cannot connect to db://shop:${PASSWORD}@db with ${PASSWORD}" in said
        assert "canary" not in said
    shop.ok("secret", "set", "PASSWORD=another one")
    assert "canary" not in shop.ok("logs")


def test_a_viewer_searches_only_masked_lines(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.write(1, web=USES)
    shop.ok("secret", "set", "PASSWORD=canary/1")
    shop.ok("up")
    entries = [ENTRY.replace("it says why", text) for text in ("first", "with canary/1", "last")]
    prints = "; ".join(f"echo '{entry}'" for entry in entries)
    write_journalctl(shop, monkeypatch, f"case $* in *--grep*|*--lines*) echo asked >&2; exit 2;; esac; {prints}")
    monkeypatch.setattr(logs, "GREP_SECONDS", 1)
    with as_viewer():
        assert shop.ok("logs", "--grep=cana") == ""
        assert shop.ok("logs", "--grep=(?i)password") == "web-7  | with ${PASSWORD}\n" * 3
        assert shop.ok("logs", "--grep=first|cana", "--tail=2") == "web-7  | first\n" * 2
        assert "the pattern of --grep is wrong" in shop.refused("logs", "--grep=(")
        assert "simplify --grep" in shop.refused("logs", "--grep=(.|.|.|.|.|.|.)+!")


def test_what_a_health_check_prints_is_masked_before_the_agent_gets_it(shop: Shop) -> None:
    shop.write(1, web=USES)
    shop.ok("secret", "set", "PASSWORD=canary/1")
    shop.ok("up")
    (machine,) = (one for one in shop.cluster.machines if WEB[0] in one.systemd.active)
    wanted, said = dict(machine.agent.assignments.wanted), "its check exits with 1: wrong password canary/1"
    systemd = Systemd(lambda _name, _state: None, lambda: None, lambda: None)
    systemd._path, systemd._property = AsyncMock(), AsyncMock(return_value=said)
    systemd.mask = StatusMask(shop.cluster.store.files, wanted.get).apply
    assert shop.cluster.run(systemd.reason(WEB[0])) == said.replace("canary/1", "${PASSWORD}")
    with patch.object(SecretStore, "read", side_effect=Unreachable("no quorum")):
        assert shop.cluster.run(systemd.reason(WEB[0])).endswith("${PASSWORD}")
        assert shop.cluster.run(StatusMask(shop.cluster.store.files, wanted.get).apply(WEB[0], said)) == UNMASKED
    wanted.clear()
    assert shop.cluster.run(systemd.reason(WEB[0])).endswith("${PASSWORD}")
    assert shorten(said, len(said) - 1).endswith("password ...")


def test_a_mask_takes_lines_and_longer_values_first_and_leaves_short_ones() -> None:
    mask = Mask({"A": "password", "B": "password-2", "KEY": 'line "one"\nline two\n', "PIN": "200"}.items())
    assert mask.apply(r"200 password-2 password line two line \"one\"") == "200 ${B} ${A} ${KEY} ${KEY}"


def test_a_generated_value_comes_back_after_others_were_tried(shop: Shop) -> None:
    shop.write(1, web=USES)
    shop.ok("secret", "set", "--generate", "PASSWORD")
    assert "has no previous value" in shop.refused("secret", "set", "--previous", "PASSWORD")
    shop.ok("up")
    (generated,) = set(re.findall(r"db://shop:\w{64}@db", read_files(shop)))
    for value in ("one", "two"):
        shop.ok("secret", "set", f"PASSWORD={value}")
        shop.ok("rollback", "1", "--yes")
    shop.ok("secret", "set", "--previous", "PASSWORD")
    assert ("up to date" in shop.ok("up"), generated in read_files(shop)) == (True, True)

    shop.ok("stop")
    said = shop.ok("secret", "set", "--previous", "PASSWORD")
    assert ("Stopped until 'flotilla start': web." in said, " up" in said) == (True, False), said
    shop.ok("start")
    assert "db://shop:two@db" in read_files(shop)


def test_a_clone_starts_with_the_secrets_that_it_uses_and_loses_them_at_its_end(shop: Shop) -> None:
    def list_names(application: str) -> list[str]:
        return [one["name"] for one in json.loads(shop.ok("-p", application, "secret", "ls", "--format=json"))]

    shop.write(1, web=USES)
    shop.ok("secret", "set", "--generate", "PASSWORD", "UNUSED")
    shop.ok("up")
    shop.ok("-p", "preview", "up", "--clone", "shop")
    assert list_names("preview") == ["PASSWORD"]
    shop.ok("-p", "preview", "down", "--yes")
    assert (list_names("preview"), list_names("shop")) == ([], ["PASSWORD", "UNUSED"])
