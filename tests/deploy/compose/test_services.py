# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""From docker compose's model to descriptions of services."""

import pathlib
import re
import typing as t

import pytest
from support.compose_files import without_defaults
from support.planning import service_plan

from flotilla.compose import jobs, services
from flotilla.compose.report import Project
from flotilla.compose.source import Source
from flotilla.messages.machine_requests import Image
from flotilla.spec.container import ContainerConfig, Gpus, Mount
from flotilla.spec.run_options import parse_arguments

Service = dict[str, t.Any]
DEFAULT = {"default": None}
NOTHING = services.Known()


def read(
    of: dict[str, Service], folder: str = "/none", known: services.Known = NOTHING, **top: t.Any
) -> services.Imported:
    """What becomes of services, each with an image and the default network."""
    model = {
        "name": "shop",
        "services": {name: {"image": name, "networks": DEFAULT, **one} for name, one in of.items()},
    }
    return services.read(Project({**model, **top}, folder), Source({"c.yaml": []}), known)


def one(service: Service, folder: str = "/none", **top: t.Any) -> Service:
    """The description of a service, without its name and image."""
    imported = read({"a": service}, folder, **top)
    assert imported.errors == []
    return {
        key: value
        for key, value in without_defaults(imported.services[0], imported.configs).items()
        if key not in ("name", "image")
    }


@pytest.mark.parametrize(
    ("service", "arguments"),
    [
        ({"cap_add": ["NET_ADMIN"], "init": True, "tty": False}, ["--cap-add=NET_ADMIN", "--init", "--tty=false"]),
        ({"sysctls": {"a.b": "1"}, "labels": {"k": "v w"}}, ["--sysctl=a.b=1", "--label=k=v w"]),
        ({"ulimits": {"nproc": 3, "nofile": {"soft": 1, "hard": 2}}}, ["--ulimit=nproc=3", "--ulimit=nofile=1:2"]),
        (
            {"devices": [{"source": "/dev/a", "target": "/dev/b", "permissions": "r"}, {"source": "x.com/y=z"}]},
            ["--device=/dev/a:/dev/b:r", "--device=x.com/y=z"],
        ),
        ({"gpus": [{"count": -1}]}, ["--gpus=all"]),
        ({"extra_hosts": ["a=192.0.2.1", "b=::1"]}, ["--add-host=a:192.0.2.1", "--add-host=b:::1"]),
        ({"entrypoint": []}, ["--entrypoint="]),
        ({"blkio_config": {"device_read_bps": [{"Path": "/dev/sda", "Rate": "9"}]}}, ["--device-read-bps=/dev/sda:9"]),
        ({"network_mode": "host", "networks": None}, ["--network=host"]),
        ({"logging": {"driver": "none", "options": {"a": "b"}}}, ["--log-driver=none", "--log-opt=a=b"]),
        (
            {"tmpfs": ["/run:size=1m"], "volumes": [{"type": "volume", "target": "/tmp"}]},
            ["--volume=/tmp", "--tmpfs=/run:size=1m"],
        ),
        (
            {"volumes": [{"type": "tmpfs", "target": "/t", "tmpfs": {"size": "9", "mode": 0o700}}]},
            ["--tmpfs=/t:size=9,mode=700"],
        ),
        ({"mem_limit": "5", "cpus": 0.5}, ["--memory=5", "--cpus=0.5"]),
        ({"healthcheck": {"interval": "1m30s", "retries": 2}}, ["--health-interval=90s", "--health-retries=2"]),
    ],
)
def test_keys_that_are_options_of_docker_run(service: Service, arguments: list[str]) -> None:
    assert one(service)["config"] == parse_arguments(arguments)


@pytest.mark.parametrize(
    ("service", "described"),
    [
        (
            {"entrypoint": ["sh", "-c"], "command": ["x"]},
            {"command": ["x"], "config": ContainerConfig(entrypoint=("sh", "-c"))},
        ),
        (
            {
                "deploy": {
                    "resources": {"reservations": {"devices": [{"device_ids": ["0", "1"], "capabilities": ["gpu"]}]}}
                }
            },
            {"config": ContainerConfig(gpus=(Gpus(device_ids=("0", "1"), capabilities=("gpu",)),))},
        ),
        ({"scale": 0}, {"replicas": 0}),
        ({"deploy": {"mode": "global"}}, {"global": True}),
        (
            {"deploy": {"mode": "replicated-job", "replicas": 1}},
            {"once": True, "restart": "no", "config": ContainerConfig(container_name="shop-a-1")},
        ),
        ({"deploy": {"replicas": 4, "update_config": {"parallelism": 0}}}, {"replicas": 4, "parallel": 4}),
        (
            {"deploy": {"resources": {"limits": {"memory": "9"}, "reservations": {"memory": "5", "cpus": 0.5}}}},
            {
                "resources": {"memory": "5", "cpus": 0.5},
                "config": ContainerConfig(mem_limit=9, mem_reservation=5, cpus=0),
            },
        ),
        (
            {
                "deploy": {
                    "placement": {
                        "constraints": ["node.labels.disk==ssd", "node.role == manager"],
                        "preferences": [{"spread": "node.labels.rack"}],
                        "max_replicas_per_node": 2,
                    }
                }
            },
            {"constraints": {"metadata": ["disk=ssd"], "spread_by": "rack", "max_per_machine": 2}},
        ),
        ({"restart": "unless-stopped"}, {"restart": "always"}),
        ({"restart": "on-failure:3"}, {"restart": "on-failure"}),
        ({"deploy": {"restart_policy": {"delay": "5s"}}}, {"restart": "always"}),
        ({"restart": "always", "deploy": {"restart_policy": {"condition": "none"}}}, {"restart": "no"}),
        ({"stop_grace_period": "1m30s", "pull_policy": "daily"}, {"stop_timeout": 90, "pull": "always"}),
        (
            {"healthcheck": {"test": ["CMD", "x", "b c"], "interval": "500ms", "start_period": "1m"}},
            {
                "health": {"command": ["x", "b c"], "start_period": 60},
                "config": ContainerConfig(
                    health_interval=0.5, health_timeout=0, health_retries=0, health_start_period=60
                ),
                "restart": "always",
            },
        ),
        (
            {"healthcheck": {"test": ["CMD-SHELL", "x || b"]}},
            {
                "health": {"command": "x || b"},
                "config": ContainerConfig(health_interval=0, health_timeout=0, health_retries=0),
                "restart": "always",
            },
        ),
        (
            {"environment": {"A": "100%", "B": None, "C": "1%\n2"}},
            {
                "secret_environment": {"A": "100%", "FLOTILLA_ARGUMENT_1": '"1%\\n2"'},
                "environment": {"C": "@FLOTILLA_ARGUMENT_1@"},
                "config": ContainerConfig(environment={"B": None}),
            },
        ),
    ],
)
def test_keys_with_a_counterpart(service: Service, described: Service) -> None:
    assert one(service) == {"restart": "on-failure", **described}


def data_of(described: Service) -> list[str]:
    return re.findall(r"(?m)^Data=(.*)", service_plan([{"name": "a", "image": "x", **described}]).units[1]["content"])


def test_volumes_keep_a_service_where_its_data_are() -> None:
    mounts = [
        {"type": "volume", "source": "data", "target": "/d", "read_only": True},
        {"type": "bind", "source": "/run/docker.sock", "target": "/run/docker.sock"},
    ]
    volumes = {"data": {"name": "shop_data"}}
    described = one({"volumes": mounts}, volumes=volumes)
    assert described["volumes"] == ["shop_data:/d:ro", "/run/docker.sock:/run/docker.sock"]
    assert data_of(described) == ["shop_data"]
    assert data_of(one({"volumes": mounts[1:]})) == []
    assert data_of(one({"volumes": [{"type": "bind", "source": "/srv/a/", "target": "/a"}]})) == ["/srv/a"]


def test_a_volume_of_another_machine_keeps_nobody() -> None:
    options = {"type": "nfs", "o": "addr=192.0.2.1,rw", "device": ":/a"}
    described = one(
        {"volumes": [{"type": "volume", "source": "data", "target": "/d"}]},
        volumes={"data": {"name": "shop_data", "driver_opts": options}},
    )
    assert described == {
        "restart": "on-failure",
        "config": ContainerConfig(
            volumes=(Mount("shop_data", "/d", options=("type=nfs", "o=addr=192.0.2.1,rw", "device=:/a")),)
        ),
    }


def constraints(imported: services.Imported) -> dict[str, t.Any]:
    return {service["name"]: service.get("constraints") for service in imported.services}


def test_services_that_share_a_volume_share_a_machine() -> None:
    volume = {"volumes": [{"type": "volume", "source": "data", "target": "/d"}]}
    both = [{"type": "volume", "source": name, "target": f"/{name}"} for name in ("data", "more")]
    group = {
        "web": {**volume, "depends_on": {"migrate": {"condition": "service_completed_successfully"}}},
        "migrate": volume,
        "tail": {"volumes": both},
        "reader": {"volumes": both[1:]},
        "alone": {},
    }
    follows = {"machine_of": "shop-migrate.service"}
    assert constraints(read(group)) == {
        "shop-web": follows,
        "shop-migrate": None,
        "shop-tail": follows,
        "shop-reader": follows,
        "shop-alone": None,
    }
    # one that runs already goes on choosing
    later = constraints(read(group, known=services.Known(settled={"shop-web"})))
    assert later["shop-web"] is None
    assert later["shop-migrate"] == {"machine_of": "shop-web@1.service"}


@pytest.mark.parametrize("ours", [{"dump": "yes"}, {"dump": {"restore": True}, "constraints": None}])
def test_what_is_no_description_is_left_for_the_role_to_refuse(ours: Service) -> None:
    described = read({"a": {}}, **{services.OURS: {"a": ours}}).services
    assert service_plan(described, [], "shop").errors


@pytest.mark.parametrize("mode", ["0440", 0o440])
def test_a_mode_is_a_text_or_with_older_docker_compose_a_number(mode: str | int) -> None:
    (tree,) = read({"a": {"secrets": [{"source": "s", "mode": mode}]}}, secrets={"s": {"content": "x"}}).trees.values()
    assert tree[1].mode == 0o440


@pytest.mark.parametrize("source", ["/usr/local/app/data", "/usr/src/app/data", "/var/lib/docker/volumes/x/_data"])
def test_data_among_folders_of_the_system(source: str) -> None:
    assert data_of(one({"volumes": [{"type": "bind", "source": source, "target": "/a"}]})) == [source]


@pytest.mark.parametrize("source", ["/usr", "/usr/local/bin/x", "/usr/src", "/var/lib/docker/volumes"])
def test_folders_of_the_system_keep_nobody(source: str) -> None:
    assert "constraints" not in one({"volumes": [{"type": "bind", "source": source, "target": "/a"}]})


def test_secrets_that_another_user_reads() -> None:
    secret = {"source": "s", "target": "/run/secrets/s", "uid": "999", "mode": "0400"}
    (tree,) = read({"a": {"secrets": [secret]}}, secrets={"s": {"content": "x"}}).trees.values()
    assert (tree[1].read(), tree[1].mode, tree[1].uid, tree[1].gid) == (b"x", 0o400, 999, 0)


def test_only_published_ports_are_announced_whatever_the_image_exposes() -> None:
    group = {"web": {"environment": {"DB_HOST": "db"}}, "db": {"ports": [{"target": 80, "published": "80"}]}}
    said = {"db": Image("", ports=("5432/tcp", "53/udp"), volumes=("/data",))}
    again = read(group, known=services.Known(said))
    assert again.services[1]["announce"] == [80]
    spec = service_plan(again.services).specs["shop-db"]
    assert spec.ready_ports == (80,), "a port that the image exposes may never be used"
    assert again.services[1]["restart"] == "always"


def test_a_port_that_somebody_has_already_is_refused() -> None:
    """In words of the file, which has no proxy."""

    def published(port: int, **more: str) -> Service:
        return {"ports": [{"target": 80, "published": str(port), **more}]}

    others = services.Known(listening={81: "on c-01 by sshd"}, taken=[443])
    group = {"a": published(80), "b": published(81), "c": published(443), "d": published(443), "e": published(82)}
    problem = "c.yaml: services.b.ports: port 81 is taken on c-01 by sshd: free it, or publish another one"
    assert read(group, known=others).errors == [problem]
    assert read({"b": published(81, mode="host")}, known=others).errors == [], "another machine may have it free"
    problem = "c.yaml: services.b.ports: port 80 is taken on all machines by service a: free it, or publish another one"
    assert read({"a": published(80), "b": published(80)}).errors == [problem]
    assert read({"b": published(80, mode="host"), "a": published(80)}).errors == [problem]
    assert read({"b": published(80, protocol="udp"), "a": published(80)}).errors == []
    assert read({"a": published(80, mode="host"), "b": published(80, mode="host")}).errors == []


def test_the_file_has_words_of_this_collection() -> None:
    ours = {"a": {"schedule": "daily", "constraints": {"single": True}, "uses": ["mail"]}}
    imported = read({"a": {"deploy": {"placement": {"max_replicas_per_node": 1}}}}, **{services.OURS: ours})
    assert without_defaults(imported.services[0], imported.configs) == {
        "name": "shop-a",
        "image": "a",
        "restart": "on-failure",
        "schedule": "daily",
        "constraints": {"single": True, "max_per_machine": 1},
        "uses": ["mail"],
    }
    assert (
        "x-flotilla.b: must be backup, verify or the name of a service"
        in read({"a": {}}, **{services.OURS: {"b": {}}}).errors[0]
    )


def test_keys_of_later_versions_are_refused() -> None:
    model: t.Any = {"novel": 1}
    imported = read({"a": {"pre_start": [{"command": ["x"]}], "novel": 1}}, **model)
    assert [problem.split(": ")[1] for problem in imported.errors] == [
        "services.a.pre_start",
        "services.a.novel",
        "novel",
    ]


@pytest.mark.parametrize(
    ("cron", "event"),
    [
        ("0 3 * * *", "*-*-* 3:0:00"),
        ("*/5 8-18 * 1,7 1-5", "Mon..Fri *-1,7-* 8..18:0/5:00"),
        ("30 0 */2 * *", "*-*-1/2 0:30:00"),
        ("0 0 * * sun,3", "Sun,Wed *-*-* 0:0:00"),
        ("@daily", "daily"),
    ],
)
def test_times_of_cron(cron: str, event: str) -> None:
    assert jobs.calendar(cron) == event
    assert jobs.calendar(cron, "Europe/Paris") == f"{event} Europe/Paris"


def test_jobs_are_services_that_run_at_times() -> None:
    """The model is made up: docker compose refuses the key up to 5.5.1."""
    night: t.Any = {"image": "x", "networks": DEFAULT, "triggers": {"schedule": [{"cron": "0 3 * * *"}]}}
    imported = read({"db": {"expose": ["5432"]}}, jobs={"night": night})
    assert imported.errors == []
    assert imported.services[1]["schedule"] == "*-*-* 3:0:00"
    assert imported.services[1]["networks"] == {"shop_default": ["night"]}
    for schedule in ([], [{"cron": "0 3 1 * 1"}], [{"cron": "0 3 L * *"}], [{"cron": "@hourly"}, {"cron": "@daily"}]):
        (problem,) = read({}, jobs={"night": {**night, "triggers": {"schedule": schedule}}}).errors
        assert "jobs.night.triggers: cannot be converted to a systemd timer: use one schedule" in problem


def test_services_that_are_built_from_the_same_have_one_image(tmp_path: pathlib.Path) -> None:
    (tmp_path / "Dockerfile").write_text("FROM scratch\n")
    build = {"build": {"context": "."}, "image": ""}
    imported = read({"web": build, "work": build, "named": {**build, "image": "mine"}}, str(tmp_path))
    web, work, named = (service["image"] for service in imported.services)
    assert (web, named.partition(":")[0]) == (work, "mine")
    assert [built.image for built in imported.builds] == [web, named]


@pytest.mark.parametrize(("given", "told"), [(400, ["secrets"]), (0o400, []), ("0400", [])])
def test_a_mode_that_an_old_docker_compose_has_read_as_decimal_is_told(given: t.Any, told: list[str]) -> None:
    source = Source({"c.yaml": [{"services": {"a": {"secrets": ["other", {"source": "word", "mode": "0400"}]}}}]})
    assert [key for key, _sentence in source.changes("a", {"secrets": [{"source": "word", "mode": given}]})] == told
