# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Quadlets as files: what they name, what podman is given, and what fleetctl makes of a folder."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from api_server import Server
from ctl_runner import Ctl
from memory_store import Behaviour, Cluster, MemoryStore

from flotilla.client.api import Client
from flotilla.common.unit.file import parse_unit, serialize
from flotilla.common.unit.name import UNIT_TYPES, is_part, validate_unit_name
from flotilla.common.unit.progress import GRACE, REFUSED, Goal, progress
from flotilla.common.unit.quadlet import (
    Options,
    own_options,
    podman_name,
    quadlet_options,
    references,
    refusals,
    restart_command,
    service_of,
    sources,
    with_parts,
)
from flotilla.common.unit.records import Unit, UnitState
from flotilla.common.unit.resources import find_quadlet_refusal, quadlet_warnings, usage_of
from flotilla.fleetd.cluster.remote_exec import Answer


def options(text: str) -> Options:
    return tuple(parse_unit(text))


@pytest.mark.parametrize(
    ("name", "text", "service"),
    [
        ("web.container", "", "web.service"),
        ("web@1.container", "", "web@1.service"),
        ("app.kube", "", "app.service"),
        ("app.pod", "", "app-pod.service"),
        ("data.volume", "", "data-volume.service"),
        ("web.container", "[Container]\nServiceName=front\n", "front.service"),
        ("web.service", "[Container]\nServiceName=front\n", "web.service"),
    ],
)
def test_what_systemd_calls_it(name: str, text: str, service: str) -> None:
    assert service_of(name, options(text)) == service


@pytest.mark.parametrize("kind", ["container", "pod", "volume", "network", "kube", "image", "build"])
def test_every_type_is_a_unit_of_fleet_and_none_of_systemd(kind: str) -> None:
    validate_unit_name(f"a.{kind}")
    validate_unit_name(f"a@1.{kind}")
    assert kind not in UNIT_TYPES


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("[Container]\nVolume=data.volume:/data:ro", ("data.volume",)),
        ("[Container]\nVolume=/srv/a.volume:/data", ()),
        ("[Container]\nVolume=data@.volume:/data", ("data@7.volume",)),
        ("[Container]\nVolume=data@%i.volume:/data", ("data@7.volume",)),
        ("[Container]\nMount=type=volume,source=data.volume,destination=/x", ("data.volume",)),
        ("[Container]\nNetwork=app.network:ip=10.0.0.2\nNetwork=host", ("app.network",)),
        ("[Container]\nNetwork=%p.network", ("web.network",)),
        ("[Container]\nImage=x.image", ("x.image",)),
        ("[Container]\nImage=files.example.org/x.image", ()),
        ("[Container]\nExec=cat data.volume", ()),
        ("[Unit]\nAfter=db.container network-online.target cache.pod", ("db.container", "cache.pod")),
        ("[Unit]\nDescription=with db.container", ()),
        ("[X-Other]\nImage=x.image", ()),
    ],
)
def test_which_quadlets_it_names(line: str, named: tuple[str, ...]) -> None:
    assert references("web@7.container", options(line)) == named


KNOWN = {
    "data.volume": "[Volume]\nImage=base.image\n[X-Fleet]\nSticky=true\n",
    "base.image": "[Image]\nImage=files.example.org/base:1\n",
    "disk@.volume": "[Volume]\nVolumeName=disk-%i\n",
    "db.container": "[Container]\nImage=db\nServiceName=postgres\n",
    "app.pod": "[Pod]\nPodName=shop\nPublishPort=80:80\n",
}


def given(name: str, text: str) -> dict[str, str]:
    """The files that podman's generator would read."""
    known: Callable[[str], Options | None] = lambda other: options(KNOWN[other]) if other in KNOWN else None  # noqa: E731
    bundle, unknown = with_parts(name, options(text), known)
    assert not unknown
    assert own_options(name, bundle) == options(text)
    assert tuple(parse_unit(serialize(bundle)))  # it goes through a file
    return sources(name, tuple(parse_unit(serialize(bundle))))


def test_parts_come_with_their_own_parts_and_without_what_is_fleets() -> None:
    files = given("web.container", "[Container]\nImage=web\nVolume=data.volume:/data\n")
    assert sorted(files) == ["base.image", "data.volume", "web.container"]
    assert files["data.volume"] == "[Volume]\nImage=base.image\n"


def test_a_template_gives_each_instance_a_volume_of_its_own_that_podman_5_4_can_start() -> None:
    files = given("web@2.container", "[Container]\nImage=web\nVolume=disk@.volume:/data\n")
    assert "Volume=disk-2.volume:/data" in files["web@2.container"]
    assert files["disk-2.volume"] == "[Volume]\nVolumeName=disk-2\n"


def test_an_order_on_a_quadlet_is_one_on_its_service() -> None:
    files = given(
        "web.container", "[Unit]\nAfter=db.container\nRequires=db.container x.service\n[Container]\nImage=web\n"
    )
    assert "After=postgres.service\nRequires=postgres.service x.service\n" in files["web.container"]


def test_a_container_knows_no_more_of_its_pod_than_names() -> None:
    """Another port of the pod is no new content of its containers."""
    assert given("web.container", "[Container]\nImage=web\nPod=app.pod\n")["app.pod"] == "[Pod]\nPodName=shop\n"


def test_what_podman_refuses_is_told_with_file_and_line() -> None:
    files = {"web.container": "[Container]\nExec=echo in group\nMemory=5m\n"}
    why = "unsupported key 'Memory' in group 'Container'"
    said = (
        "quadlet-generator[7]: Loading source unit file /tmp/x/web.container\n"
        f'quadlet-generator[7]: converting "web.container": {why} in /tmp/x/web.container\n'
        f'converting "web.container": {why} in /tmp/x/web.container\n'
    )
    assert refusals(said, files) == [f"web.container line 3: {why}"]


def test_only_containers_are_restarted_in_two_steps_when_they_are_in_a_pod() -> None:
    assert restart_command("web.service", "web.service") == ["systemctl", "restart", "--", "web.service"]
    assert "systemctl stop" in restart_command("web.container", "web.service")[2]


def test_no_section_becomes_a_file_elsewhere() -> None:
    """What etcd holds is written to disk by root."""
    text = "[Container]\nImage=web\n[../../etc/cron.d/x.volume:Volume]\nLabel=a\n[:Volume]\nLabel=b\n[..:x]\nLabel=c\n"
    assert list(sources("web.container", options(text))) == ["web.container"]


@pytest.mark.parametrize(
    ("name", "text", "container"),
    [
        ("web.container", "", "systemd-web"),
        ("web@1.container", "", "systemd-web_1"),
        ("web@1.container", "[Container]\nContainerName=web-%i\n", "web-1"),
        ("web.container", "[Container]\nServiceName=front\n", "systemd-front"),
    ],
)
def test_what_podman_calls_the_container(name: str, text: str, container: str) -> None:
    assert podman_name(name, options(text)) == container


def test_a_file_of_the_cluster_becomes_a_secret_of_podman_while_the_service_runs() -> None:
    path = "/run/fleet/files/web/pw@0123456789abcdef"
    text = given("web.container", f"[Container]\nImage=web\nSecret={path},mode=0400\nSecret=own\n")["web.container"]
    made = {option.name: option.value for option in reversed(parse_unit(text))}
    secret, _comma, rest = made["Secret"].partition(",")
    assert rest == "mode=0400,target=pw"
    assert made["ExecStartPre"].endswith(f" {secret} {path}")
    assert made["ExecStopPost"] == f"-podman secret rm {secret}"
    assert "Secret=own\n" in text
    assert text.count("ExecStartPre") == 1


def test_auto_update_starts_the_timer_of_podman() -> None:
    text = "[Container]\nImage=web\nAutoUpdate=registry\n"
    assert "Wants=podman-auto-update.timer" in given("web.container", text)["web.container"]
    assert "Wants" not in given("web.container", f"{text}AutoUpdate=\n")["web.container"]


def test_a_build_keeps_the_health_check() -> None:
    bundle = with_parts("a.container", options("[Container]\nImage=a.build"), lambda _name: options("[Build]\nFile=/a"))
    assert "[Service]\nEnvironment=BUILDAH_FORMAT=docker\n" in sources("a.container", bundle[0])["a.build"]


@pytest.mark.parametrize(
    ("text", "sign"),
    [
        ("Volume=%h/data:/data", "Volume="),
        ("UserNS=keep-id", "UserNS="),
        ("Volume=/run/user/1000/a:/a", "Volume="),
        ("[Install]\nWantedBy=default.target", "WantedBy="),
        ("UserNS=auto\n[Install]\nWantedBy=default.target", ""),
        ("[Install]\nWantedBy=multi-user.target default.target", ""),
        ("Exec=date +%%h", ""),
    ],
)
def test_a_file_for_rootless_podman_is_warned_of(text: str, sign: str) -> None:
    warnings = quadlet_warnings("web.container", options(f"[Container]\n{text}"))
    assert [f"(see its {sign}), but fleet runs it as root" in one for one in warnings] == [True] * bool(sign)


def test_new_content_that_the_engine_holds_back_ends_the_wait() -> None:
    unit = Unit("a.container", (), "launched", "launched", "m", "cannot have port 80/tcp")
    state = UnitState(unit.name, "m", "old", "loaded", "active", "running")
    step = progress(Goal(unit.name, "launched", "new"), unit, [state])
    assert (step.kind, step.text) == (REFUSED, "Unit a.container keeps its old content: it cannot have port 80/tcp")


def test_an_empty_part_has_content() -> None:
    assert quadlet_options("data.volume", [])
    assert quadlet_options("app.pod", [])
    assert not quadlet_options("web.container", [])


# -- fleetctl and the API --------------------------------------------------------

SHOP = {
    "data.volume": "",
    "app.network": "[Network]\n",
    "web.container": (
        "[Container]\nImage=web\nVolume=data.volume:/data\nNetwork=app.network\nEnvironmentFile=./web.env\n"
    ),
    "worker@.container": "[Container]\nImage=worker\nNetwork=app.network\n",
    "web.env": "A=1\n",
    "README": "no unit",
}


def states(ctl: Ctl) -> dict[str, str]:
    return {name: unit.desired for name, unit in ctl.store.units.items()}


@pytest.fixture
def ctl(tmp_path: Path, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Iterator[Ctl]:
    (tmp_path / "shop/web.container.d").mkdir(parents=True)
    for name, text in SHOP.items():
        (tmp_path / "shop" / name).write_text(text)
    (tmp_path / "shop/web.container.d/10-more.conf").write_text("[Container]\nEnvironment=B=2\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(Client, "put_file", lambda _client, file: {"name": f"{file['name']}@0", "changed": True})
    monkeypatch.setattr(Client, "files", lambda _client: ["secrets/stored"])
    store = MemoryStore()
    cluster = Cluster(store)
    with Server(store, tmp_path / "fleet.sock") as server:
        runner = Ctl(server, store, capfd)
        runner.cluster = cluster
        yield runner


def test_a_container_brings_the_parts_beside_it_its_drop_ins_and_files(ctl: Ctl) -> None:
    status, out, _err = ctl("start", "shop/web.container")
    assert status == 0
    assert out.splitlines()[:2] == ["Unit data.volume inactive", "Unit app.network inactive"]
    assert states(ctl) == {"data.volume": "inactive", "app.network": "inactive", "web.container": "launched"}
    text = ctl("cat", "web.container")[1]
    assert "EnvironmentFile=/run/fleet/files/web/web.env@0\n" in text
    assert "Environment=B=2\n" in text


def test_a_folder_is_started_and_destroyed_by_one_command(ctl: Ctl) -> None:
    assert ctl("start", "shop/")[0] == 0
    wanted = dict.fromkeys(("data.volume", "app.network", "worker@.container"), "inactive")
    assert states(ctl) == {**wanted, "web.container": "launched"}
    assert ctl("start", "--replace", "shop/") == (0, "", "")
    assert ctl("stop", "shop/")[0] == 0
    assert states(ctl)["web.container"] == "loaded"
    status, out, _err = ctl("destroy", "shop/")
    assert status == 0
    assert out.splitlines()[-2:] == ["Destroyed app.network", "Destroyed data.volume"]
    assert not states(ctl)


def test_parts_of_a_folder_stay_while_others_name_them(ctl: Ctl) -> None:
    Path("blog.container").write_text("[Container]\nImage=blog\nNetwork=app.network\n")
    assert ctl("start", "shop/", "blog.container")[0] == 0
    assert ctl("destroy", "shop/")[2] == "Unit app.network stays, as blog.container names it\n"
    assert set(states(ctl)) == {"app.network", "blog.container"}
    assert ctl("destroy", "app.network")[1] == "Destroyed app.network\n"


def test_a_part_stays_that_only_a_part_of_others_names(ctl: Ctl) -> None:
    Path("shop/base.image").write_text("[Image]\nImage=base\n")
    Path("own.volume").write_text("[Volume]\nDriver=image\nImage=base.image\n")
    Path("blog.container").write_text("[Container]\nImage=blog\nVolume=own.volume:/data\n")
    assert ctl("start", "shop/", "own.volume", "blog.container")[0] == 0
    assert ctl("destroy", "shop/")[2] == "Unit base.image stays, as own.volume names it\n"


def test_quadlets_in_folders_below_come_along(ctl: Ctl) -> None:
    Path("shop/more/still").mkdir(parents=True)
    Path("shop/more/still/db.container").write_text("[Container]\nImage=db\n")
    assert ctl("start", "shop/")[0] == 0
    assert states(ctl)["db.container"] == "launched"
    Path("shop/more/web.container").write_text("[Container]\nImage=other\n")
    status, _out, err = ctl("start", "--replace", "shop/")
    assert status == 1
    assert "shop/web.container and shop/more/web.container would be one unit" in err


def test_what_a_timer_of_the_folder_starts_waits_for_it(ctl: Ctl) -> None:
    Path("shop/jobs").mkdir()
    for name, more in {"dump": "", "also": "[Install]\nWantedBy=default.target\n"}.items():
        Path(f"shop/jobs/{name}.container").write_text(f"[Container]\nImage=db\n{more}")
        Path(f"shop/jobs/{name}.timer").write_text("[Timer]\nOnCalendar=daily\n")
    assert ctl("start", "shop/")[0] == 0
    names = ("dump.container", "dump.timer", "also.container")
    assert [states(ctl)[name] for name in names] == ["loaded", "launched", "launched"]
    assert ctl("start", "--replace", "shop/") == (0, "", "")


def test_an_instance_has_drop_ins_of_its_own(ctl: Ctl) -> None:
    Path("shop/worker@1.container.d").mkdir()
    Path("shop/worker@1.container.d/own.conf").write_text("[Container]\nEnvironment=FIRST=1\n")
    ctl("submit", "shop/")
    assert ctl("start", "shop/worker@1.container", "shop/worker@10.container")[0] == 0
    assert "FIRST=1" in ctl("cat", "worker@1")[1]
    assert "FIRST=1" not in ctl("cat", "worker@10")[1]
    ctl("destroy", "worker@1.container")
    assert ctl("cat", "worker@1")[0] == 1, "which is not short for worker@10"


def test_a_plain_unit_knows_a_quadlet_by_its_service_only(ctl: Ctl) -> None:
    Path("a.service").write_text("[Unit]\nAfter=web.container\n")
    assert "systemd ignores the dependency on web.container: write web.service" in ctl("submit", "a.service")[2]


def test_a_file_that_is_not_there_is_named(ctl: Ctl) -> None:
    Path("shop/web.env").unlink()
    status, _out, err = ctl("start", "shop/web.container")
    assert (status, states(ctl)) == (1, {})
    assert "web.container needs shop/./web.env: No such file" in err


def test_a_folder_beside_a_unit_of_its_name_is_not_meant(ctl: Ctl) -> None:
    Path("shop.service").write_text("[Service]\nExecStart=/bin/sleep infinity\n")
    assert ctl("submit", "shop")[0] == 0
    assert list(states(ctl)) == ["shop.service"]


def test_the_api_starts_no_part_by_itself(ctl: Ctl) -> None:
    body = {"options": [{"section": "Volume", "name": "Label", "value": "a"}]}
    answer = ctl.server.put("data.volume", desiredState="launched", **body)
    assert answer.status == 400
    assert "it goes where units are that name it" in json.loads(answer.body)["error"]["message"]
    assert ctl.server.put("data.volume", desiredState="inactive", **body).status == 201
    assert is_part("data.volume")


@pytest.mark.parametrize(
    ("line", "file", "stored"),
    [
        ("EnvironmentFile=./%n.env", "a.service.env", "EnvironmentFile=/run/fleet/files/a/a.service.env@0"),
        ("EnvironmentFile=%N.env", "a.env", "EnvironmentFile=/run/fleet/files/a/a.env@0"),
        ("EnvironmentFile=.env", ".env", "EnvironmentFile=/run/fleet/files/a/file.env@0"),
        ("Mount=type=bind,src=./%p.conf,dst=/a", "a.conf", "Mount=type=bind,src=/run/fleet/files/a/a.conf@0,dst=/a"),
        ("Secret=pw,type=env,target=PW", "secrets/pw", "Secret=/run/fleet/files/a/secrets_pw@0,type=env,target=PW"),
        (
            "Secret=source=%N-pw,type=env",
            "secrets/a-pw",
            "Secret=/run/fleet/files/a/secrets_a-pw@0,type=env,target=a-pw",
        ),
        ("Secret=stored", "other", "Secret=/run/fleet/files/secrets/stored,target=stored"),
    ],
)
def test_files_and_secrets_come_along_however_they_are_named(ctl: Ctl, line: str, file: str, stored: str) -> None:
    Path("secrets").mkdir()
    Path(file).write_text("A=1")
    Path("a.container").write_text(f"[Container]\nImage=a\n{line}\n")
    assert ctl("submit", "a.container") == (0, "Unit a.container inactive\n", "")
    assert ctl("cat", "a.container")[1].splitlines()[-1] == stored


@pytest.mark.parametrize(
    ("file", "text", "why"),
    [
        ("web.container", "[Container]\nImage=a\nSecret=own\n", "the cluster has no secret own"),
        ("web.container", "[Container]\nImage=a\nVolume=%h/a:/a\n", "written for rootless podman"),
        ("web.container", "[Container]\nImage=a\nUserNS=keep-id\n", "written for rootless podman"),
        ("web.container", "[Container]\nImage=a\nVolume=%h/a:/a\nUserNS=host\n", ""),
        ("app.network", "[Network]\nInternal=true\n", "'podman network rm systemd-app'"),
        ("app.network", "[Network]\nInternal=true\nNetworkName=inner\n", ""),
        ("data.volume", "[Volume]\nType=tmpfs\n", "podman never changes a volume"),
        ("data.volume", "[Unit]\nDescription=rows\n", ""),
    ],
)
def test_content_that_would_not_do_what_it_says_is_refused(ctl: Ctl, file: str, text: str, why: str) -> None:
    assert ctl("submit", "shop/")[0] == 0
    before = ctl("cat", file)[1]
    Path("shop", file).write_text(text)
    status, _out, err = ctl("submit", "--replace", "shop/")
    assert (status, why in err, ctl("cat", file)[1] == before) == (int(bool(why)), True, bool(why))


def test_a_quadlet_that_is_stored_already_meets_no_new_refusal() -> None:
    stored = options("[Container]\nSecret=own\nVolume=%h/a:/a")
    assert find_quadlet_refusal("a.container", (*stored, *options("[Container]\nImage=new")), stored) == ""


def test_a_unit_for_one_machine_may_use_a_secret_of_its_podman(ctl: Ctl) -> None:
    Path("a.container").write_text(f"[X-Fleet]\nMachineID={'f' * 32}\n[Container]\nImage=a\nSecret=own\n")
    assert "WARNING: Unit a.container: secret own is not one of the cluster's files" in ctl("submit", "a.container")[2]
    assert ctl("cat", "a.container")[1].endswith("Secret=own\n")


def test_each_instance_of_a_stored_template_brings_its_own_file(ctl: Ctl) -> None:
    Path("a@.container").write_text("[Container]\nImage=a\nEnvironmentFile=./%i/env\n")
    Path("1").mkdir()
    Path("1/env").write_text("A=1")
    assert ctl("submit", "a@.container")[0] == ctl("start", "a@1.container")[0] == 0
    assert ctl("cat", "a@1.container")[1].endswith("EnvironmentFile=/run/fleet/files/a/1_env@0\n")
    assert ctl("start", "--replace", "a@1.container") == (0, "", "")


def test_the_ports_and_volumes_in_the_yaml_of_a_kube_count(ctl: Ctl) -> None:
    Path("a.kube").write_text("[Kube]\nYaml=a.yml\n")
    Path("a.yml").write_text("""
spec:
  containers:
  - ports:
    - containerPort: 53
      protocol: UDP
      hostPort: 5353
    # - hostPort: 1
    - {containerPort: 80, hostPort: 8080}
    livenessProbe:
      httpGet: {path: /healthy}
  volumes:
  - name: a
    persistentVolumeClaim:
      claimName: rows
  - name: b
    hostPath:
      path: /srv/b
""")
    assert ctl("submit", "a.kube")[0] == 0
    usage = usage_of("a.kube", ctl.store.units["a.kube"].options)
    assert list(map(str, usage.claims)) == ["port 5353/udp", "port 8080/tcp"]
    assert sorted(map(str, usage.data)) == ["path /srv/b", "volume rows"]


def test_a_part_stays_that_another_unit_knows_by_the_name_that_podman_gives_it(ctl: Ctl) -> None:
    Path("blog.container").write_text("[Container]\nImage=blog\nNetwork=systemd-app\n")
    assert ctl("start", "shop/", "blog.container")[0] == 0
    assert ctl("destroy", "shop/")[2] == "Unit app.network stays, as blog.container names it\n"


def test_a_network_that_fails_has_a_journal(ctl: Ctl, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(GRACE, REFUSED, 0.1)
    reason = "app-network.service, which it needs, did not start"
    ctl.cluster.behave["web.container"] = Behaviour(active="inactive", sub="dead", error=reason)
    ctl.store.answers = [Answer("Error: subnet is already used\n", 0)]
    status, _out, err = ctl("start", "shop/")
    assert (status, err.splitlines()[-1]) == (1, "  Error: subnet is already used")
    assert ctl("journal", "app.network")[:2] == (0, "Error: subnet is already used\n")
    assert ctl.store.asked[-1][1].unit == "app.network"
