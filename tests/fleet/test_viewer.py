# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a viewer can read of a cluster in which each setting and each message of a program holds a password."""

import dataclasses
import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from typing import Any, get_args, get_origin
from unittest.mock import AsyncMock, MagicMock

import pytest
from api_server import UnixConnection
from shop import WEB, Shop

from flotilla.cli.fleetctl.main import main as fleetctl
from flotilla.compose.extension import IN_COMPOSE
from flotilla.etcd import op_put
from flotilla.fleetd.api import app, connections, viewer
from flotilla.fleetd.api.access import Client, Role
from flotilla.fleetd.exported_metrics import metrics_of
from flotilla.fleetd.leader import notices
from flotilla.fleetd.leader.records import ClusterRecords
from flotilla.messages.protection import Operation, Protection
from flotilla.messages.releases import FAILED, Application, ReleaseStatus, ServiceProgress
from flotilla.messages.volumes import Volume
from flotilla.spec.keys import keys_of
from flotilla.spec.proxy import Proxy
from flotilla.spec.service import Service
from flotilla.store.model import Machine, Unit, UnitState, encode_record

SECRET = "canary"
BACKUP = {
    "target": f"rest:https://me:{SECRET}@backup.example/",
    "password": SECRET,
    "environment": {"KEY": SECRET},
}
# Had it begun before the release, the leader would try again at once, and replace its error.
FAILED_BACKUP = Protection("shop", ended={"backup": Operation("shop", "backup", "", 2**32, ended=2**32, error=SECRET)})
DB = {
    "command": ["serve", SECRET],
    "environment": {"A": SECRET},
    "secret_environment": {"B": SECRET},
    "environment_files": [f"/etc/{SECRET}"],
    "files": [{"path": f"/{SECRET}", "content": SECRET}],
    "volumes": ["data:/data", "/srv/copy:/copy", f"/{SECRET}:/{SECRET}:ro"],
    "dump": {"/data": f"dump -p{SECRET}"},
    "before_move": f"flush {SECRET}",
    "health": {"command": f"ping {SECRET}"},
    "arguments": [f"--label=a={SECRET}"],
    "networks": {SECRET: [SECRET]},
    "uses": [f"{SECRET}=shop-web"],
    "constraints": {"conflicts": [f"{SECRET}*"], "spread_by": SECRET},
}
#: Those keys of DB that a compose file says in its own words.
DB_IN_COMPOSE = {
    "image": "db:1",
    "command": DB["command"],
    "environment": {"A": f"{SECRET}\n", "B": SECRET},
    "configs": [SECRET],
    "volumes": DB["volumes"],
    "healthcheck": {"test": f"ping {SECRET}"},
    "labels": {"a": SECRET},
    "networks": {"default": {}, SECRET: {"aliases": [SECRET]}},
    "deploy": {"placement": {"preferences": [{"spread": f"node.labels.{SECRET}"}]}},
}
SITES = {
    "listen": [
        {"host": f"{SECRET}.example", "path": f"/{SECRET}", "target": 80, "tls": True, "maintenance": f"<p>{SECRET}"},
        {
            "host": "a.example",
            "tls": True,
            "redirect": f"https://b.example/{SECRET}",
            "basic_auth": {SECRET: f"$$6$${SECRET * 9}"},
        },
    ],
    "acme": {
        "email": f"{SECRET}@example.org",
        "directory_url": f"https://ca.example/{SECRET}",
        "ca_file": f"/{SECRET}",
        "dns_provider": SECRET,
        "dns_environment": {"TOKEN": SECRET},
        "dns_resolvers": [f"{SECRET}:53"],
        "lego_url": f"https://a.example/lego.tar.gz?{SECRET}",
        "lego_sha256": "0" * 64,
    },
    "floating": {"command": f"point {SECRET}", "environment": {"TOKEN": SECRET}},
}
#: Keys with texts that hold none: names of things in the cluster, and values with a form that a password does not have.
WITHOUT_SECRET = {
    *("name", "image", "after", "namespaces", "external_volumes", "listen.service", "metadata", "constraints.metadata"),
    *("constraints.machine_id", "constraints.machine_of", "ports", "schedule", "standby", "pull", "restart"),
    *("files.mode", "resources.memory", "listen.allow", "listen.address", "listen.mode", "listen.tls"),
    *("trusted_proxies", "floating.address", "acme.lego_sha256", "update_order", "concurrent_volumes"),
    *("overwrite_files", "endpoint_mode", "listen.rate_limit", "listen.accept_proxy", "listen.shared_with"),
    "time_limit",
}
STREAMS = ("/events", "/records")


def keys_without_secret(kind: Any, given: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    for name, (_field, of_type, _key) in keys_of(kind).items():
        inner = get_args(of_type)[0] if get_origin(of_type) is Sequence else of_type
        values = [one[name] for one in given if name in one]
        if dataclasses.is_dataclass(inner):
            sections = [one for value in values for one in (value if isinstance(value, list) else [value])]
            yield from (f"{name}.{path}" for path in keys_without_secret(inner, sections))
        elif inner not in (int, float, bool) and SECRET not in json.dumps(values):
            yield name


def test_each_key_that_can_hold_a_password_has_one_here() -> None:
    assert {*keys_without_secret(Service, [DB]), *keys_without_secret(Proxy, [SITES])} <= WITHOUT_SECRET


@contextmanager
def as_viewer() -> Iterator[None]:
    """Have new connections be those of a viewer. ``api/test_operating.py`` tests who is one."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(connections, "client_of", lambda _transport: Client(Role.VIEW, False, "viewer"))
        yield


def read_everything(shop: Shop) -> dict[str, tuple[int, str]]:
    """Return status and body of each path of the API; of a stream, what it sends until it is first quiet."""
    machine, answers = shop.cluster.machines[0].id, {}
    query = f"?name=shop-db@1.service&application=shop&machineID={machine}"
    for path in app._routes(*[MagicMock()] * 7):
        for name in ("shop", "broken") if path.startswith("/applications") else shop.cluster.units():
            if (target := path.format(name=name, machine=machine, number=1)) not in answers:
                with closing(UnixConnection(shop.cluster.socket)) as connection:
                    connection.request("GET", f"/fleet/v1{target}{query}")
                    answer = connection.getresponse()
                    lines = iter(answer.readline, b"\n") if path in STREAMS else [answer.read()]
                    answers[target] = answer.status, b"".join(lines).decode()
    return answers


def plant_messages(shop: Shop) -> None:
    """Put what programs have printed into a release, a volume, a backup, a state and the journal."""
    cluster, gone = shop.cluster, "9" * 32
    keys = cluster.store.keys
    status = ReleaseStatus(
        1, FAILED, SECRET, message=SECRET, logs=(SECRET,), progress=(ServiceProgress("a", detail=SECRET),)
    )
    records = {
        keys.protection("shop"): encode_record(FAILED_BACKUP),
        keys.notices: notices.encode(notices.Record((notices.Notice("unit", WEB[0], SECRET),))),
        keys.application("broken"): encode_record(Application("broken", (status,))),
        keys.volume(gone, "old"): encode_record(
            Volume("old", gone, "shop", error=SECRET, loss=SECRET, loss_time=2**32)
        ),
    }
    cluster.run(cluster.store.etcd.txn([], [op_put(key, value) for key, value in records.items()]))
    cluster.journal = f"{SECRET}\n"
    state = UnitState(WEB[0], gone, "", "loaded", "failed", "failed", "launched", error=SECRET)
    cluster.api.states = AsyncMock(return_value=[state])  # type: ignore[method-assign]


def test_a_viewer_reads_no_password_and_still_sees_what_runs(shop: Shop) -> None:
    shop.write(1, f"db: {json.dumps(DB_IN_COMPOSE)}", f"command: [{SECRET}], labels: {{a: {SECRET}}}")
    with (shop.folder / "compose.yaml").open("a") as file:
        ours = {key: DB[key] for key in DB if key not in IN_COMPOSE} | {"constraints": {"conflicts": [f"{SECRET}*"]}}
        file.write(f"\nx-flotilla: {json.dumps({'db': ours, 'web': SITES, 'backup': BACKUP})}")
        file.write(f"\nnetworks: {{{SECRET}: }}\nconfigs: {{{SECRET}: {{content: {SECRET}}}}}")
    shop.ok("up")
    stored = shop.cluster.run(shop.cluster.store.state("shop")).release.description
    assert SECRET not in json.dumps(json.loads(stored)["backup"])
    commands = (["ps"], ["history"])
    shown_to_admins = [shop.ok(*words) for words in commands]
    with as_viewer():
        assert [shop.ok(*words) for words in commands] == shown_to_admins
        assert "shop" in shop.ok("ls")
        for words in (["exec", "web"], ["run", "web"], ["cp", "web:/etc/passwd", "-"]):
            assert "role deploy" in shop.refused(*words)
        for command in ("list-units", "list-unit-files", "list-machines", "notices"):
            assert fleetctl([f"--endpoint=unix://{shop.cluster.socket}", command]) == 0

    plant_messages(shop)
    whole = read_everything(shop)
    with as_viewer():
        restricted = read_everything(shop)
    assert [path for path, (_status, body) in restricted.items() if SECRET in body] == []
    assert {status for path, (status, _body) in restricted.items() if whole[path][0] == 200} == {200, 403}
    with_secret = {path for path, (_status, body) in whole.items() if SECRET in body}
    filtered = {
        "/units",
        "/state",
        "/applications",
        "/applications/shop",
        "/applications/broken/releases",
        "/volumes",
        "/records",
    }
    assert filtered <= {path for path in with_secret if restricted[path][0] == 200}
    assert {"/operations", "/files", f"/units/{WEB[0]}/journal", "/applications/shop/releases/1"} <= with_secret
    assert restricted[f"/units/{WEB[0]}/status"][0] == 403


def test_a_field_that_nobody_has_listed_is_hidden() -> None:
    body = {
        "units": [{"name": "a.service", "new": SECRET, "machineID": {"new": SECRET}, "reason": SECRET}],
        "new": SECRET,
    }
    shown = json.loads(viewer.restrict("units", json.dumps(body).encode()))
    assert shown == {"units": [{"name": "a.service", "machineID": None, "reason": viewer.HIDDEN}]}


def test_a_viewer_sees_that_a_start_has_failed_and_not_why() -> None:
    body = {"units": [{"replicas": [{"active": "activating", "last_error": SECRET}]}]}
    shown = json.loads(viewer.restrict("application", json.dumps(body).encode()))
    assert shown == {"units": [{"replicas": [{"active": "activating", "last_error": viewer.HIDDEN}]}]}


def test_notices_and_metrics_quote_no_program() -> None:
    machine = Machine("9" * 32, faults={"engine": SECRET}, warnings=("the disk of / is 90% full",))
    image = ClusterRecords(MagicMock())
    image.presence[machine.id], image.draining[machine.id] = machine, "{}"
    image.applications["shop"] = Application("shop", (ReleaseStatus(1, FAILED, message=SECRET),))
    image.protections["shop"] = FAILED_BACKUP
    image.volumes[machine.id, "data"] = Volume("data", machine.id, "shop", error=SECRET, loss=SECRET)
    state = UnitState("db.service", machine.id, "", "loaded", "failed", "failed", "launched", error=SECRET)
    found = [
        *(one for source in (notices.of_releases, notices.of_volumes) for one in source(image)),
        *notices.of_backups(image, 0),
        *notices.of_machines({}, image),
        *notices._of_state(state, Unit(state.name, ()), state.name, "core-01"),
    ]
    found = list(notices.decode(notices.encode(notices.Record(tuple(found)))).notices)
    assert sum(SECRET in one.text for one in found) == len(found) - 1 == 6
    answer = viewer.restrict("notices", json.dumps({"notices": [*map(notices.show, found)]}).encode()).decode()
    engine, client = MagicMock(led_since=0, plans=0, writes=0), MagicMock(**{"cluster.requests": 0})
    metrics = metrics_of(engine, MagicMock(), MagicMock(machine=machine), client, MagicMock(notices=found)).render()
    for text in (answer, metrics):
        assert SECRET not in text
        assert "is 90% full" in text
        assert "unit db.service needs attention" in text
