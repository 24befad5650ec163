# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which keys and values of a description a deployer may give."""

import dataclasses
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, get_args

import pytest

from flotilla.common.codec import annotations_of
from flotilla.common.network import ApplicationNetwork, NetworkService, derive_lease_tag, names_for
from flotilla.messages.access import AccessList, Key, Limits
from flotilla.messages.releases import Application, Clone, ClusterState, Release, StoredUnit
from flotilla.messages.secrets import make_placeholder
from flotilla.messages.volumes import Volume
from flotilla.plan import ownership
from flotilla.plan.access import authorization, grants, needs
from flotilla.plan.access.limits import share_limits
from flotilla.plan.access.names import Names
from flotilla.plan.errors import DeniedError
from flotilla.spec import keys, secret_uses
from flotilla.spec.container import ContainerConfig, Mount
from flotilla.spec.deployment import Deployment
from flotilla.spec.project_files import ProjectFiles
from flotilla.spec.protection import BackupSettings
from flotilla.spec.proxy import Acme, Listen, Proxy
from flotilla.spec.request import Deploy, Policy
from flotilla.spec.service import Service

#: The keys of which no value is free.
OF_ADMINS = {
    ContainerConfig: {
        *("annotations", "blkio_weight_device", "cgroup_parent", "cpu_rt_period", "cpu_rt_runtime"),
        *("device_cgroup_rules", "device_read_bps", "device_read_iops", "device_write_bps", "device_write_iops"),
        *("gpus", "mac_address", "pid", "runtime", "storage_opt", "userns_mode", "uts", "volumes_from"),
    },
    Service: {"cloud_metadata"},
    Proxy: {"floating"},
    Listen: {"accept_proxy"},
    Acme: {"ca_file", "dns_provider", "dns_environment", "dns_resolvers", "lego_url", "lego_sha256"},
    Deployment: {"builds"},
}
STATE = ClusterState(
    Application("shop"),
    units=(StoredUnit("db@1.service", "launched", application="old", service="db"),),
    networks={
        "shop_eu": ApplicationNetwork((NetworkService("shop_eu-db", 300, {"shop_eu_default": ()}),)),
        "shop-eu": ApplicationNetwork((NetworkService("shop-eu-web", 301, {"proxy": ()}),)),
    },
    volumes=(Volume("shop_left", "a" * 32, "gone"), Volume("adopted", "a" * 32, "shop")),
)


def describe(service: dict[str, Any] | None = None, proxy: dict[str, Any] | None = None, **more: Any) -> Deployment:
    errors: list[str] = []
    given = {"name": "shop-web", "image": "web:1", **(service or {})}
    typed = {name: given.pop(name) for name in ("compose_config", "project_files") if name in given}
    one, routes = keys.read(Service, given, errors), proxy and keys.read(Proxy, {"name": "shop-sites", **proxy}, errors)
    assert one, errors
    assert not errors
    return Deployment("shop", [replace(one, **typed)], [routes] if routes else [], **more)


def list_grants(deployment: Deployment, found: tuple[str, ...] = ()) -> list[str]:
    return [one.grant for one in needs.list_needs(deployment, Names(STATE, found))]


def list_sections(kind: Any) -> Iterator[type]:
    """Yield the dataclasses that a deployer can give within a type."""
    if not dataclasses.is_dataclass(kind):
        yield from (one for inner in get_args(kind) for one in list_sections(inner))
        return
    yield kind
    for name, inner in annotations_of(kind).items():
        if name in needs.RULES[kind] and name not in ("devices", "ports", "trees", "pieces"):
            yield from list_sections(inner)


def test_each_key_of_a_description_is_listed() -> None:
    assert {*list_sections(Deployment)} == needs.RULES.keys()
    for kind, rules in needs.RULES.items():
        assert {one.name for one in dataclasses.fields(kind)} - rules.keys() == OF_ADMINS.get(kind, set())
        assert rules.keys() <= {one.name for one in dataclasses.fields(kind)}


@pytest.mark.parametrize("name", sorted(OF_ADMINS[ContainerConfig]))
def test_a_key_that_is_not_listed_needs_a_grant_of_its_name(name: str) -> None:
    default = getattr(ContainerConfig(), name)
    value = "a" if default is None else {"a": "b"} if default == {} else ("a",)
    assert list_grants(describe({"compose_config": ContainerConfig(**{name: value})})) == [name]
    assert not grants.find_error(name)


def test_a_key_that_is_added_later_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    assert list_grants(given := describe({"stop_timeout": 3})) == []
    monkeypatch.delitem(needs.RULES[Service], "stop_timeout")  # type: ignore[arg-type]
    assert list_grants(given) == ["stop_timeout"]


def mount(**fields: Any) -> dict[str, Any]:
    return {"compose_config": ContainerConfig(volumes=[Mount(**{"source": "shop_data", "target": "/a", **fields})])}


@pytest.mark.parametrize(
    ("service", "needed"),
    [
        ({"arguments": ["--cap-drop=ALL", "--cap-add=cap_chown", "--security-opt=no-new-privileges:true"]}, ""),
        (
            {
                "arguments": [
                    "--log-driver=json-file",
                    "--log-opt=max-size=1m",
                    "--ulimit=nofile=9",
                    "--tmpfs=/a:size=1m",
                ]
            },
            "",
        ),
        ({"arguments": ["--name=gitea", "--hostname=git.example", "--sysctl=net.core.somaxconn=9", "--label=a=b"]}, ""),
        ({"volumes": ["shop_data:/a", "adopted:/b", "shop_%i:/c", "/etc/localtime:/etc/localtime:ro"]}, ""),
        ({"networks": {"shop_back_end": ["db", "a.example"]}, "uses": ["me=shop-web"], "etcd": True}, ""),
        ({"arguments": ["--privileged"]}, "privileged"),
        ({"arguments": ["--cap-add=SYS_ADMIN"]}, "cap_add=SYS_ADMIN"),
        ({"arguments": ["--device=/dev/dri"]}, "devices=/dev/dri"),
        ({"arguments": ["--security-opt=seccomp=unconfined"]}, "security_opt=seccomp=unconfined"),
        ({"arguments": ["--ipc=host"]}, "ipc=host"),
        ({"arguments": ["--cgroupns=host"]}, "cgroup=host"),
        ({"arguments": ["--network=host"]}, "network_mode=host"),
        ({"arguments": ["--log-driver=syslog"]}, "log_driver=syslog"),
        ({"arguments": ["--log-opt=tag=a"]}, "log_options=tag"),
        ({"arguments": ["--label=flotilla.unit=db@1.service"]}, "labels=flotilla.unit"),
        ({"arguments": ["--label=com.docker.compose.project=old"]}, "labels=com.docker.compose.project"),
        ({"arguments": ["--oom-score-adj=-5"]}, "oom_score_adj=-5"),
        ({"arguments": ["--cpu-shares=4096"]}, "cpu_shares=4096"),
        ({"arguments": ["--ulimit=rtprio=9"]}, "ulimits=rtprio"),
        ({"arguments": ["--sysctl=vm.swappiness=1"]}, "sysctls=vm.swappiness"),
        ({"arguments": ["--name=db-1"]}, "name=db-1"),
        ({"arguments": ["--name=shop-eu-db-2"]}, "name=shop-eu-db-2"),
        ({"name": "ssh"}, "name=ssh"),
        ({"name": "shop-eu-db"}, "name=shop-eu-db"),
        ({"image": "a1b2"}, "image=a1b2"),
        ({"image": "old-web:flotilla-0"}, "image=old-web:flotilla-0"),
        ({"image": "containers-storage:a1b"}, "image=containers-storage:a1b"),
        ({"image": "old-web@a:b"}, "image=old-web@a:b"),
        ({"image": f"web@sha256:{'a' * 64}", "volumes": ["shop_a:/node_modules/@a/100%%"]}, ""),
        (mount(source="", target="/@FLOT%iILLA_ARGUMENT_1@"), "path"),
        ({"cloud_metadata": True}, "cloud_metadata"),
        ({"ports": ["22:22", "53:53/udp", "80/tcp"]}, "port=22 port=53/udp port=0"),
        ({"environment_files": ["/etc/a"]}, "path=/etc/a:ro"),
        ({"environment_files": ["/run/fleet/files/shop/Backup"]}, "path=/run/fleet/files/shop/Backup:ro"),
        ({"volumes": ["/srv:/a", "/etc/localtime:/b"]}, "path=/srv path=/etc/localtime"),
        ({"volumes": ["old_data:/a", "shop_left:/b"]}, "volume=old_data volume=shop_left"),
        ({"volumes": ["shop_eu_data:/a"]}, "volume=shop_eu_data"),
        ({"volumes": ["shop_e%iu_data:/a"], "global": True}, "volume=shop_eu_data"),
        (mount(source="shop_@FLOTILLA_ARGUMENT_1@"), "volume=shop_@FLOTILLA_ARGUMENT_1@"),
        (mount(options=("type=nfs",)), "driver_opts=type=nfs"),
        (mount(driver="other"), "driver_opts=driver=other"),
        (mount(subfolder="a/../.."), "path"),
        (mount(source="", target="/a:/b"), "path"),
        ({"project_files": (ProjectFiles("a", volume="shop_a", parts=["/etc/a"]),)}, "path=/etc/a:ro"),
        ({"networks": {"old_default": []}}, "network=old_default"),
        ({"networks": {"shop_eu_default": []}}, "network=shop_eu_default"),
        ({"networks": {"proxy": ["web", "db", "a.example"]}}, "network=proxy name=db name=a.example"),
        ({"uses": ["mine=db"]}, "service=db"),
        ({"constraints": {"machine_of": "db@1.service"}}, "service=db"),
        ({"constraints": {"conflicts": ["shop-web@*.service", "*"]}}, "constraints.conflicts=*"),
    ],
)
def test_what_a_service_needs(service: dict[str, Any], needed: str) -> None:
    assert sorted(found := list_grants(describe(service))) == sorted(needed.split())
    assert not any(map(grants.find_error, found))


SITE = {"service": "shop-web", "host": "a.example"}


@pytest.mark.parametrize(
    ("proxy", "needed"),
    [
        ({"listen": [{**SITE, "tls": True}], "acme": {"email": "a@a.example"}}, "host=a.example"),
        ({"listen": [{"service": "shop-web"}]}, "port=80"),
        ({"listen": [{**SITE, "port": 443}]}, "host=a.example port=443"),
        ({"listen": [{**SITE, "service": "db.5432"}]}, "host=a.example service=db.5432"),
        ({"listen": [{**SITE, "accept_proxy": ["192.0.2.1"]}]}, "host=a.example accept_proxy"),
        ({"listen": [SITE], "floating": {"command": "true"}}, "host=a.example floating"),
        ({"listen": [SITE], "acme": {"email": "a", "dns_provider": "exec"}}, "host=a.example acme.dns_provider"),
        ({"listen": [SITE], "name": "other"}, "host=a.example name=other"),
    ],
)
def test_what_a_proxy_needs(proxy: dict[str, Any], needed: str) -> None:
    assert sorted(found := list_grants(describe(proxy=proxy))) == sorted(needed.split())
    assert not any(map(grants.find_error, found))


@pytest.mark.parametrize(
    ("target", "variable", "needed"),
    [
        ("rest:https://me:word@b.example/", "AWS_ACCESS_KEY_ID", "backup=rest:https://b.example"),
        ("rest:https://a.example/x@b.example", "B2_ACCOUNT_ID", "backup"),
        ("/srv", "RESTIC_PASSWORD_COMMAND", "backup=/srv backup.environment=RESTIC_PASSWORD_COMMAND"),
    ],
)
def test_what_a_backup_needs(target: str, variable: str, needed: str) -> None:
    assert (
        list_grants(describe(backup=BackupSettings(target=target, password="a", environment={variable: "b"})))
        == needed.split()
    )


def test_a_volume_that_a_machine_has_without_a_record_is_somebody_elses() -> None:
    assert list_grants(describe({"volumes": ["shop_old_data:/a"]}), found=("shop_old_data",)) == [
        "volume=shop_old_data"
    ]


@pytest.mark.parametrize(
    ("grant", "covered", "other"),
    [
        ("host=*.a.example", "host=b.a.example", "host=a.example"),
        ("port=100-200", "port=150-200", "port=150/udp"),
        ("port=100-200", "port=100", "port=150-201"),
        ("path=/srv/a", "path=/srv/a:ro", "path=/srv/a/b"),
        ("path=/srv/*:ro", "path=/srv/*:ro", "path=/srv/a:ro"),
        ("path=/srv/a:ro", "path=/srv/a:ro", "path=/srv/a"),
        ("cap_add", "cap_add=ALL", "cap_drop"),
        ("backup=/srv", "backup=/srv", "backup"),
    ],
)
def test_what_a_grant_covers(grant: str, covered: str, other: str) -> None:
    assert (grants.is_granted(covered, [grant]), grants.is_granted(other, [grant])) == (True, False)


def test_a_wildcard_that_an_application_has_is_no_grant_of_other_hosts() -> None:
    release = Release(description=describe(proxy={"listen": [{**SITE, "host": "*.a.example"}]}).to_json())
    held = authorization.list_held(replace(STATE, release=release), AccessList())
    assert [grants.is_granted(f"host={one}.a.example", held) for one in "*b"] == [True, False]


def test_the_clone_of_an_administrator_is_closed_without_the_grant() -> None:
    state = replace(STATE, application=Application("shop", clone=Clone("bank")))
    with pytest.raises(DeniedError, match="clone=bank"):
        authorization.list_held(state, AccessList())
    assert authorization.list_held(state, AccessList(grants={"sh*": ("clone=bank",)}))


def test_a_secret_cannot_change_the_host_of_backups() -> None:
    target = f"rest:https://me:{make_placeholder('A')}@b.example"
    filled = secret_uses.fill(
        describe(backup=BackupSettings(target=target, password="a")), {"A": make_placeholder("B"), "B": "a@c.example/"}
    )
    assert filled.backup is not None
    assert "c.example" not in filled.backup.target


def test_a_limit_that_an_engine_rounds_to_none_counts_as_none() -> None:
    limited = share_limits(describe({"compose_config": ContainerConfig(cpus=1e-12)}), {"shop": Limits(cpus=1)}, STATE)
    assert limited.services[0].config.cpus == 1


def test_only_an_administrator_takes_over_from_docker_compose() -> None:
    with pytest.raises(DeniedError, match="--adopt"):
        list(authorization.list_request_needs(Deploy(describe()), Policy(adopt=True)))


def test_a_deployer_cannot_wait_in_the_network_of_a_later_application() -> None:
    waiting = {"shop": ApplicationNetwork((NetworkService("shop-web", 300, {"shop_eu_default": ()}),))}
    state, later = ClusterState(Application("shop_eu"), networks=waiting), replace(describe(), name="shop_eu")
    with_key = AccessList((Key("ci", "deploy", ("shop",), 1),))
    assert [len(list(authorization.find_intruders(later, state, one))) for one in (with_key, AccessList())] == [1, 0]


def test_an_alias_does_not_take_the_name_of_another_applications_service() -> None:
    aliases = {"proxy": (), "old": (), "shop": ("old-web",)}
    networks = {
        name: ApplicationNetwork((NetworkService(f"{name}-web", 0, {"all": some}),)) for name, some in aliases.items()
    }
    assert [one.name for one in names_for("proxy-web", networks)["old-web"]] == ["old-web"]


def test_two_applications_never_share_their_leases_in_etcd() -> None:
    seen: dict[int, str] = {}
    names = (f"pr-{number}" for number in range(10**6))
    second = next(name for name in names if seen.setdefault(derive_lease_tag(name), name) != name)
    state = ClusterState(Application(second), networks={seen[derive_lease_tag(second)]: ApplicationNetwork()})
    release = Release(network=ApplicationNetwork((NetworkService("a", 300, etcd=True),)))
    assert "leases in etcd" in ownership.find_conflicts(release, state, {})[0].text
