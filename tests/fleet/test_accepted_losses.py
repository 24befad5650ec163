# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How commands refuse and accept losses, and what outlives ``down``."""

import io
import json
import os
import subprocess
import sys
import time
from argparse import Namespace
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
from ctl_runner import FLEET
from shop import Shop, send
from support.own_certificates import own
from support.wait import wait
from support.warm_python import warm_python

from flotilla.cli.flotilla.context import Context
from flotilla.client.applications import Cluster
from flotilla.common import protocol
from flotilla.deploy.application import Application as LocalApplication
from flotilla.deploy.apply import Options, apply
from flotilla.deploy.follow import Observer
from flotilla.deploy.git_compose import deploy_compose
from flotilla.deploy.sources import Sources
from flotilla.etcd import if_mod, op_put
from flotilla.fleetd.leader.notices import list_new_failures
from flotilla.fleetd.releases import history, removal
from flotilla.messages.access import DEPLOY, AccessList, Key
from flotilla.messages.errors import CtlError
from flotilla.messages.releases import DEPLOYED, ROLLED_BACK, Application, ReleaseStatus
from flotilla.spec.request import Policy
from flotilla.store.files import File
from flotilla.store.model import encode_record

DB = "db: {image: db, volumes: ['data:/data']}"
WORKER = "worker: {image: 'worker:%d', profiles: [jobs], ports: ['8080:80']}"
CERTIFICATE = "shop-tls/shop.example.pem"


def list_history(shop: Shop) -> list[tuple[int, bool]]:
    return [(one["number"], one["current"]) for one in json.loads(shop.ok("history", "--format=json"))]


def list_keys(shop: Shop) -> list[str]:
    store = shop.cluster.store
    kvs = shop.cluster.run(store.etcd.prefix(store.keys.prefix, keys_only=True)).kvs
    return [kv.key for kv in kvs if store.keys.split(kv.key)[0] in ("removed", "release", "file", "application")]


def test_a_loss_is_accepted_by_its_name_or_at_a_terminal(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.up(1, web="ports: ['8080:80']")
    shop.up(1, web="ports: ['127.0.0.1:8080:80']")
    assert "accept the loss guard:8080" in shop.refused("rollback", "--yes")
    assert "is not the name of a loss" in shop.refused("rollback", "--accept-loss=8080")
    assert "lose    guard:8080" in shop.ok("rollback", "--accept-loss=guard:8080")
    shop.ok("up")
    shop.write(1, web="ports: ['8080:80']")
    for answer, status in (("\n", 1), ("y\n", 0)):
        terminal = io.StringIO(answer)
        monkeypatch.setattr(terminal, "isatty", lambda: True, raising=False)
        monkeypatch.setattr(sys, "stdin", terminal)
        assert "accept the loss" in shop.refused("up", "--dry-run")
        ended, said = shop("up")
        assert (ended, "Accept the loss of guard:8080? [y/N]" in said) == (status, True)


def test_fleetd_refuses_what_a_request_has_not_accepted(shop: Shop) -> None:
    shop.up(1)
    request = {"base": [1, 1], "token": "t", "remove": True, "remove_history": True}
    status, answer = send(shop, "POST", "/applications/shop/releases", request, protocol.OURS)
    assert (status, "accept the loss history:shop" in str(answer), shop.runs(1)) == (422, True, True)


def test_services_whose_profile_is_off_stay_as_they_run(shop: Shop) -> None:
    shop.write(1, f"{WORKER % 1}, cache: {{image: cache}}")
    shop.ok("up", "--profile=jobs")
    shop.write(2, f"{WORKER % 2}, mail: {{image: mail, profiles: [jobs], ports: ['25:25']}}")
    shop.ok("up")
    assert sorted(shop.cluster.running().values()) == ["web:2", "web:2", "worker:1"]
    assert (shop.routes(), shop.starts("shop-worker@1.service")) == ([(8080, "shop-worker")], 1)
    assert "up to date" in shop.ok("up")
    shop.ok("up", "--remove-orphans")
    assert (sorted(shop.cluster.running().values()), shop.routes()) == (["web:2", "web:2"], [])


def test_a_file_is_missed_after_a_deployment_of_one_service_and_not_once_it_is_merged(shop: Shop) -> None:
    shop.write(1)
    (shop.folder / "more.yaml").write_text("services: {worker: {image: worker}}")
    shop.ok("up", "-f", "compose.yaml", "-f", "more.yaml")
    shop.write(2)
    shop.ok("up", "web")
    assert "as this deployment lacks more.yaml" in shop.refused("up")
    shop.up(2, "worker: {image: worker}")
    shop.up(2)
    assert len(shop.cluster.running()) == 2


def test_history_and_certificates_outlive_down_until_its_volumes_go(shop: Shop) -> None:
    shop.cluster.volumes["b"] = {"shop_data"}
    shop.up(1, DB)
    wait("the volume's record", 30, lambda: shop.cluster.run(shop.cluster.store.state("shop")).volumes[0].used)
    shop.cluster.run(shop.cluster.store.files.put(File(CERTIFICATE, b"pem"), versioned=False))
    shop.ok("down")
    assert (list_history(shop), "shop" in shop.ok("ls")) == ([(1, False), (2, False)], False)
    file = shop.folder / "compose.yaml"
    file.write_text(file.read_text().replace("'data:", "'rows:").replace("{data:", "{rows:"))
    assert "accept the loss data:shop_data" in shop.refused("up")
    shop.up(2, DB)
    shop.ok("rollback")
    assert (shop.runs(1), list_history(shop)[-1], CERTIFICATE in shop.files()) == (True, (4, True), True)
    shop.ok("down")
    assert "The history of shop will be removed" in shop.refused("down", "-v")
    shop.ok("down", "-v", "--yes")
    assert (list_keys(shop), shop.cluster.volumes["b"]) == ([], set())


def test_a_removed_application_owns_no_port_and_only_the_newest_are_kept(shop, monkeypatch) -> None:
    monkeypatch.setattr(history, "REMOVED_KEPT", 1)
    shop.write(1, web="ports: ['8080:80']")
    for name in ("first", "second"):
        shop.ok("up", "-p", name)
        shop.ok("down", "-p", name)
    wait("the older one to go", 30, lambda: not any("first" in key for key in list_keys(shop)))
    assert "down" in shop.ok("history", "-p", "second")


def test_the_applications_of_a_wildcard_push_out_only_each_others_histories(shop, monkeypatch) -> None:
    monkeypatch.setattr(history, "REMOVED_KEPT", 1)
    shop.write(1)
    access = AccessList((Key("ci", DEPLOY, ("pr-*",), int(time.time()) + 3600),))
    store = shop.cluster.store
    shop.cluster.run(store.etcd.txn([], [op_put(store.keys.access, encode_record(access))]))
    for name in ("site", "pr-1", "pr-2"):
        shop.ok("up", "-p", name)
        shop.ok("down", "-p", name)
    wait("the older one to go", 30, lambda: not any("pr-1" in key for key in list_keys(shop)))
    shop.ok("access", "rm", "ci")
    shop.cluster.run(store.forget_expired(if_mod("any", 0)))
    assert ["down" in shop.ok("history", "-p", name) for name in ("site", "pr-2")] == [True, True]


@pytest.mark.parametrize("is_down", [False, True])
def test_a_renamed_volume_is_refused_after_a_removal_by_empty_lists(shop: Shop, is_down: bool) -> None:
    def deploy(*volumes: str) -> None:
        services = [{"name": "db", "image": "db", "volumes": [f"{name}:/data"]} for name in volumes]
        application = LocalApplication(Sources("shop", services=services))
        with closing(Context(Namespace())) as context:
            apply(application, context.cluster, Options(Policy(monitor=0)), Observer())

    shop.cluster.volumes["b"] = {"data"}
    deploy("data")
    wait("the volume's record", 30, lambda: shop.cluster.run(shop.cluster.store.state("shop")).volumes[0].used)
    deploy()
    deploy()
    assert not shop.cluster.running()
    if is_down:
        shop.ok("down", "-p", "shop")
    with pytest.raises(CtlError, match="accept the loss data:data"):
        deploy("rows")
    deploy("data")


def test_a_secret_is_removed_as_any_loss_is_accepted(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.write(1)
    shop.ok("secret", "set", "A=1", "B=2", "C=3", "D=4")
    assert "accept the loss secret:B" in shop.refused("secret", "rm", "A", "B", "--accept-loss=secret:A")
    assert send(shop, "PATCH", "/applications/shop/secrets", {"remove": ["A"]}, protocol.OURS)[0] == 422
    shop.ok("secret", "rm", "A", "--accept-loss=secret:A")
    shop.ok("secret", "rm", "B", "--yes")
    terminal = io.StringIO("y\n")
    monkeypatch.setattr(terminal, "isatty", lambda: True, raising=False)
    monkeypatch.setattr(sys, "stdin", terminal)
    assert "Accept the loss of secret:C, secret:D? [y/N] " in shop.ok("secret", "rm", "C", "D")
    assert json.loads(shop.ok("secret", "ls", "--format=json")) == []


def test_a_history_expires_and_failures_after_down_do_not_push_the_last_good_release_out() -> None:
    left = Application("shop", (ReleaseStatus(1, DEPLOYED), ReleaseStatus(2, DEPLOYED, ended=9, has_removed=True)))
    assert [history.list_expired([left], history.REMOVED_SECONDS + more) for more in (9, 10)] == [[], [left]]
    for _try in range(12):
        left = history.with_new_release(left, ReleaseStatus(changes=("any",)))
        left = history.with_status(left, replace(left.latest, state=ROLLED_BACK))
    assert (left.last_run.number, left.current) == (1, None)


def test_a_rollback_after_down_brings_the_last_release_back(shop: Shop) -> None:
    shop.up(1)
    shop.up(2, web="ports: ['8080:80']")
    shop.ok("down")
    assert "was to remove shop" in shop.refused("rollback", "3")
    assert "Release 4 of shop is up" in shop.ok("rollback")
    assert (shop.runs(2), shop.routes()) == (True, [(8080, "shop-web")])
    shop.ok("down")
    shop.ok("rollback", "1")
    assert shop.runs(1)
    shop.ok("down", "-v")
    assert "has no application shop" in shop.refused("rollback")


def test_a_file_that_was_split_off_without_a_change_is_missed(shop: Shop) -> None:
    shop.up(1, "worker: {image: worker}")
    shop.write(1)
    (shop.folder / "more.yaml").write_text("services: {worker: {image: worker}}")
    shop.ok("up", "-f", "compose.yaml", "-f", "more.yaml")
    assert "up to date" in shop.ok("up", "-f", "compose.yaml", "-f", "more.yaml")
    shop.ok("scale", "web=1")
    assert "as this deployment lacks more.yaml" in shop.refused("up")
    assert shop.starts("shop-worker@1.service") == 1


def test_a_clone_takes_a_removed_applications_name_only_with_its_history(shop: Shop) -> None:
    shop.write(1)
    for name in ("shop", "old"):
        shop.ok("up", "-p", name)
    shop.cluster.run(shop.cluster.store.files.put(File("old-tls/old.example.pem", b"pem"), versioned=False))
    shop.ok("down", "-p", "old")
    assert "accept the loss history:old" in shop.refused("up", "-p", "old", "--clone=shop")
    shop.ok("up", "-p", "old", "--clone=shop", "--accept-loss=history:old")
    assert "no earlier release" in shop.refused("rollback", "-p", "old")
    assert "old-tls/old.example.pem" not in shop.files()
    shop.ok("down", "-p", "old", "--yes")
    assert [key for key in list_keys(shop) if "/old" in key] == []


def test_what_failed_before_down_is_not_told_again(shop: Shop) -> None:
    def count_failures() -> int:
        return len(list_new_failures(shop.cluster.run(shop.cluster.store.read_records()), {}, time.time())[0])

    shop.up(1)
    shop.cluster.fail("web:2")
    shop.write(2)
    shop.refused("up")
    shop.ok("down")
    shop.up(3)
    assert (count_failures(), shop.notices()) == (0, [])
    shop.write(2)
    shop.refused("up")
    assert count_failures() == 1


@pytest.fixture
def _quick_expiry(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(removal, "EXPIRY_SECONDS", 0.2)


@pytest.mark.usefixtures("_quick_expiry")
def test_the_leader_removes_expired_histories_and_certificates_that_are_not_served(shop: Shop, monkeypatch) -> None:
    def store(host: str, days: int) -> None:
        pem = "# from a CA\n" + "".join(own(host, days=days).values())
        shop.cluster.run(shop.cluster.store.files.put(File(f"shop-tls/{host}.pem", pem.encode()), versioned=False))

    def list_hosts() -> list[str]:
        return sorted(Path(name).stem for name in shop.files() if name.startswith("shop-tls/"))

    listen = [{"host": "served", "target": 80, "tls": own("served")}]
    file = {"name": "shop", "services": {"web": {"image": "web"}}, "x-flotilla": {"web": {"listen": listen}}}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    shop.ok("up")
    for host, days in (("served", -1), ("good", 1), ("worn", -1)):
        store(host, days)
    wait("one to go", 30, lambda: list_hosts() == ["good", "served"])
    shop.ok("down")
    wait("the other", 30, lambda: list_hosts() == ["good"])
    monkeypatch.setattr(history, "REMOVED_SECONDS", -1)
    wait("the history", 30, lambda: list_keys(shop) == [])


def test_the_password_of_the_backups_that_down_leaves_goes_only_by_name(shop: Shop) -> None:
    backup = {"target": "sftp:b:/b", "password": "${WORD}", "environment": {"KEY": "${KEY}"}, "times": "*-02-29"}
    services = {"db": {"image": "db", "volumes": ["data:/data"]}}
    file = {"name": "shop", "services": services, "volumes": {"data": {}}, "x-flotilla": {"backup": backup}}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    shop.ok("secret", "set", "WORD=first", "KEY=first")
    shop.ok("up")
    shop.await_operation()
    assert "WORD is used by backup" in shop.refused("secret", "rm", "--yes", "WORD")
    shop.ok("down")
    shop.ok("secret", "set", "WORD=first", "KEY=second")
    for words in (["set", "WORD=second"], ["rm", "--yes", "WORD"]):
        assert "accept the loss protection:backup.password" in shop.refused("secret", *words)
    assert send(shop, "PATCH", "/applications/shop/secrets", {"remove": ["WORD"]}, protocol.OURS)[0] == 422
    shop.ok("secret", "set", "WORD=second", "--accept-loss=protection:backup.password")
    shop.ok("secret", "set", "--previous", "WORD")
    shop.ok("secret", "rm", "WORD", "--accept-loss=protection:backup.password")


def test_the_git_job_accepts_by_name_and_returns_from_a_failed_commit_unasked(shop: Shop) -> None:
    def deploy(version: int, port: str, **more: object) -> None:
        shop.write(version, web=f"ports: ['{port}:80']")
        variables = {"compose": ".", "service_application": "shop", "service_monitor": 0, "service_rollback": False}
        with closing(Context(Namespace())) as context:
            deploy_compose(Cluster(context.session), variables | more, shop.folder, "abc")

    deploy(1, "127.0.0.1:8080")
    with pytest.raises(CtlError, match="accept the loss guard:8080"):
        deploy(1, "8080")
    deploy(1, "8080", service_accept_losses=["guard:8080"])
    shop.cluster.fail("web:2")
    with pytest.raises(CtlError, match="failed"):
        deploy(2, "127.0.0.1:8080")
    with pytest.raises(CtlError, match="accept the loss guard:8080"):
        deploy(3, "8080")
    deploy(1, "8080")
    assert shop.runs(1)


PLAY = """
- hosts: all
  gather_facts: false
  module_defaults:
    group/flotilla.cluster.fleet: {endpoint: "{{ lookup('env', 'FLEETCTL_ENDPOINT') }}"}
  tasks:
    - flotilla.cluster.rollback: {application: shop, release: 1, accept_losses: "{{ item }}"}
      loop: [[], ["guard:8080"]]
      ignore_errors: true
      register: back
    - ansible.builtin.assert:
        that: ["'accept the loss guard:8080' in back.results[0].msg", "back.results[1] is changed"]
    - flotilla.cluster.rollback: {application: shop, release: 2}
    - flotilla.cluster.deploy: {compose: [compose.yaml], monitor: 0}
      ignore_errors: true
      register: refused
    - ansible.builtin.import_role: {name: flotilla.cluster.service, tasks_from: deploy}
      vars: {service_compose: [compose.yaml], service_monitor: 0, service_accept_losses: ["guard:8080"]}
    - ansible.builtin.assert:
        that: ["'accept the loss guard:8080' in refused.msg", "__service_result.losses == ['guard:8080']"]
"""


def test_modules_and_the_role_accept_by_name(shop: Shop) -> None:
    shop.up(1, web="ports: ['8080:80']")
    shop.up(2, web="ports: ['127.0.0.1:8080:80']")
    shop.ok("down")
    shop.write(3, web="ports: ['8080:80']")
    (shop.folder / "play.yml").write_text(PLAY)
    words = ["-i", "here,", "-c", "local", "-e", f"ansible_python_interpreter={warm_python()}", "play.yml"]
    done = subprocess.run(
        [Path(sys.executable).with_name("ansible-playbook"), *words],
        env={**os.environ, "ANSIBLE_CONFIG": str(FLEET.parent / "ansible.cfg"), "ANSIBLE_PIPELINING": "1"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
        timeout=300,
    )
    assert (done.returncode, shop.runs(3)) == (0, True), done.stdout + done.stderr
