# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""From options of ``docker run`` to a replica's spec, and from that to the request that creates its container."""

import dataclasses
import json
import shlex
from typing import Any

import pytest
from support.compose_files import Files
from support.planning import service_plan

from flotilla.spec.container import ContainerConfig, Device, Gpus, Mount, Port, Ulimit, list_changes
from flotilla.spec.run_options import parse_arguments, parse_port
from flotilla.supervisor.create_request import build_request

WEB: dict[str, Any] = {"name": "web", "image": "x"}


@pytest.mark.parametrize(
    ("line", "fields"),
    [
        *((line, {"user": "a"}) for line in ("--user=a", "--user a", "-u a", "-ua", "-u=a", "-u b -u a")),
        ("-itp 80", {"stdin_open": True, "tty": True, "ports": (Port(80),)}),
        ("--init --init=false -t=1", {"init": False, "tty": True}),
        ("--entrypoint -v", {"entrypoint": ("-v",)}),
        ("--entrypoint=", {"entrypoint": ()}),
        ("-e A=b=c -e B= -e C", {"environment": {"A": "b=c", "B": "", "C": None}}),
        ("-m 1.5GiB --memory-swap -1", {"mem_limit": 3 << 29, "memswap_limit": -1}),
        ("--health-timeout 1m1s500ms --no-healthcheck", {"health_timeout": 61.5, "health_test": ("NONE",)}),
        ("--add-host a=::1 --add-host b:::1", {"extra_hosts": ("a:::1", "b:::1")}),
        ("--ulimit core=-1", {"ulimits": (Ulimit("core", -1, -1),)}),
        ("--device /a:r --device a.b/c=d", {"devices": (Device("/a", "/a", "r"), Device("a.b/c=d"))}),
        ("""--gpus all --gpus '"device=0,1",driver=x'""", {"gpus": (Gpus(), Gpus("x", 1, ("0", "1")))}),
        ("--mount type=tmpfs,dst=/t,ro,tmpfs-size=1m", {"tmpfs": {"/t": "ro,size=1m"}}),
        (
            "--mount type=bind,src=/a,dst=/b/,bind-propagation=rshared",
            {"volumes": (Mount("/a", "/b", flags=("rshared",), must_exist=True),)},
        ),
        (
            """--mount 'src=a,dst=/b,ro,volume-subpath=c,volume-driver=d,"volume-opt=o=e,f",volume-nocopy'""",
            {"volumes": (Mount("a", "/b", True, "c", "d", ("o=e,f",), ("nocopy",)),)},
        ),
    ],
)
def test_the_grammar_is_that_of_docker_run(line: str, fields: dict[str, Any]) -> None:
    assert parse_arguments(shlex.split(line)) == ContainerConfig(**fields)


@pytest.mark.parametrize(
    ("text", "address", "bindings"),
    [
        ("80/tcp", "", {"80/tcp": ""}),
        ("127.0.0.1::80", "127.0.0.1", {"80/tcp": ""}),
        ("[::1]:54:53/udp", "::1", {"53/udp": "54"}),
        ("90-99:80", "", {"80/tcp": "90-99"}),
        ("90-91:80-81", "", {"80/tcp": "90", "81/tcp": "91"}),
    ],
)
def test_ports_of_all_forms(text: str, address: str, bindings: dict[str, str]) -> None:
    body = build_request(ContainerConfig(ports=[parse_port(text)]), "x", "", False)
    expected = {port: [{"HostIp": address, "HostPort": host}] for port, host in bindings.items()}
    assert (body["HostConfig"]["PortBindings"], body["ExposedPorts"].keys()) == (expected, bindings.keys())
    assert str(parse_port(text)) == text


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("--privilegd", "--privilegd, which is unsupported: did you mean --privileged?"),
        ("-itd", "-d, which is unsupported: remove it"),
        ("--restart=always", "use the key restart"),
        ("--init sh", '"sh", which is no option'),
        ("--user", "--user without a value"),
        ("--init=maybe", '--init with "maybe": give true or false'),
        ("-m much", "give a number, or a size"),
        ("--cpus nan", "give a number such as"),
        ("--health-interval 5", "give a duration"),
        (f"--health-interval {'9' * 400}s", "give a duration"),
        *((f"-p {port}", "such as 8080:80") for port in ("0", "70000:80", "82-80", "90-92:80-81", "80/icmp")),
        ("--expose 80:80", "give a port of the container"),
        ("--network a --network b", "--network twice"),
        ("--mount src=a", "give a target"),
        ("--mount 'src=a\rb,dst=/a'", "in one line"),
        ("--mount src=a,dst=/a,volume-label=b", "volume-label is unsupported"),
        ("--mount src=a,dst=/a,tmpfs-size=1m", "tmpfs-size does not go with the type volume"),
        ("--mount type=tmpfs,src=a,dst=/a", "source does not go with the type tmpfs"),
        ("--mount type=bind,src=a,dst=/a", "give an absolute path"),
        ("--mount src=/a,dst=/a,volume-subpath=b", "give an absolute path"),
        ("--mount dst=/a,volume-opt=type=nfs", "give a source"),
        ("--name 'a b'", 'its container name is "a b"'),
        (f"--name {'a' * 3000}", "at most 1000 bytes"),
        (f"-v /{'ü' * 1100}:/a", "at most 1000 bytes"),
        (f"--volumes-from {'a' * 3000}", "at most 1000 bytes"),
        ("--env-file '/run/fleet/files/a\rb'", "in one line"),
    ],
    ids=lambda text: text[:40],
)
def test_what_cannot_be_done_is_refused(line: str, said: str) -> None:
    (error,) = service_plan([{**WEB, "arguments": shlex.split(line)}]).errors
    assert error.startswith("service web: ")
    assert said in error


def test_a_null_character_in_a_compose_file_is_refused(files: Files) -> None:
    (error,) = files.read('services: {a: {image: x, entrypoint: ["a\\0b"]}}').errors
    assert error.startswith("service shop-a: entrypoint has a null character")


#: Options, and what each adds to the request, by docker's Engine API.
IN_CONFIG: dict[str, dict[str, Any]] = {
    "--domainname=a": {"Domainname": "a"},
    "--entrypoint=a": {"Entrypoint": ["a"]},
    "--env=A=b": {"Env": ["A=b"]},
    "--expose=80": {"ExposedPorts": {"80/tcp": {}}},
    "--health-cmd=a": {"Healthcheck": {"Test": ["CMD-SHELL", "a"]}},
    "--health-interval=2s": {"Healthcheck": {"Interval": 2 * 10**9}},
    "--health-retries=2": {"Healthcheck": {"Retries": 2}},
    "--health-start-interval=1s": {"Healthcheck": {"StartInterval": 10**9}},
    "--health-start-period=1s": {"Healthcheck": {"StartPeriod": 10**9}},
    "--health-timeout=1ms": {"Healthcheck": {"Timeout": 10**6}},
    "--hostname=a": {"Hostname": "a"},
    "--interactive": {"OpenStdin": True},
    "--label=a=b": {"Labels": {"a": "b"}},
    "--mac-address=02:00:00:00:00:01": {"MacAddress": "02:00:00:00:00:01"},
    "--stop-signal=INT": {"StopSignal": "INT"},
    "--tty": {"Tty": True},
    "--user=a": {"User": "a"},
    "--volume=/tmp": {"Volumes": {"/tmp": {}}},
    "--workdir=/a": {"WorkingDir": "/a"},
}
IN_HOST_CONFIG: dict[str, dict[str, Any]] = {
    "--add-host=a:192.0.2.1": {"ExtraHosts": ["a:192.0.2.1"]},
    "--annotation=a=b": {"Annotations": {"a": "b"}},
    "--blkio-weight=10": {"BlkioWeight": 10},
    "--blkio-weight-device=/a:10": {"BlkioWeightDevice": [{"Path": "/a", "Weight": 10}]},
    "--cap-add=A": {"CapAdd": ["A"]},
    "--cap-drop=A": {"CapDrop": ["A"]},
    "--cgroup-parent=a": {"CgroupParent": "a"},
    "--cgroupns=host": {"CgroupnsMode": "host"},
    "--cpu-period=2": {"CpuPeriod": 2},
    "--cpu-quota=2": {"CpuQuota": 2},
    "--cpu-rt-period=2": {"CpuRealtimePeriod": 2},
    "--cpu-rt-runtime=2": {"CpuRealtimeRuntime": 2},
    "--cpu-shares=2": {"CpuShares": 2},
    "--cpus=.5": {"NanoCpus": 5 * 10**8},
    "--cpuset-cpus=0": {"CpusetCpus": "0"},
    "--cpuset-mems=0": {"CpusetMems": "0"},
    "--device=/a:/b": {"Devices": [{"PathOnHost": "/a", "PathInContainer": "/b", "CgroupPermissions": "rwm"}]},
    "--device-cgroup-rule=a": {"DeviceCgroupRules": ["a"]},
    "--device-read-bps=/a:1k": {"BlkioDeviceReadBps": [{"Path": "/a", "Rate": 1024}]},
    "--device-read-iops=/a:2": {"BlkioDeviceReadIOps": [{"Path": "/a", "Rate": 2}]},
    "--device-write-bps=/a:2": {"BlkioDeviceWriteBps": [{"Path": "/a", "Rate": 2}]},
    "--device-write-iops=/a:2": {"BlkioDeviceWriteIOps": [{"Path": "/a", "Rate": 2}]},
    "--dns=192.0.2.1": {"Dns": ["192.0.2.1"]},
    "--dns-option=a": {"DnsOptions": ["a"]},
    "--dns-search=a": {"DnsSearch": ["a"]},
    "--gpus=2": {"DeviceRequests": [{"Driver": "", "Count": 2, "Capabilities": [["gpu"]]}]},
    "--group-add=a": {"GroupAdd": ["a"]},
    "--init=false": {"Init": False},
    "--ipc=host": {"IpcMode": "host"},
    "--log-driver=a": {"LogConfig": {"Type": "a"}},
    "--log-opt=a=b": {"LogConfig": {"Config": {"a": "b"}}},
    "--memory=1k": {"Memory": 1024},
    "--memory-reservation=2": {"MemoryReservation": 2},
    "--memory-swap=-1": {"MemorySwap": -1},
    "--memory-swappiness=0": {"MemorySwappiness": 0},
    "--network=none": {"NetworkMode": "none"},
    "--oom-kill-disable": {"OomKillDisable": True},
    "--oom-score-adj=-2": {"OomScoreAdj": -2},
    "--pid=host": {"PidMode": "host"},
    "--pids-limit=2": {"PidsLimit": 2},
    "--privileged": {"Privileged": True},
    "--read-only": {"ReadonlyRootfs": True},
    "--runtime=a": {"Runtime": "a"},
    "--security-opt=a": {"SecurityOpt": ["a"]},
    "--shm-size=2": {"ShmSize": 2},
    "--storage-opt=a=b": {"StorageOpt": {"a": "b"}},
    "--sysctl=a=b": {"Sysctls": {"a": "b"}},
    "--tmpfs=/a:ro": {"Tmpfs": {"/a": "ro"}},
    "--ulimit=a=1:2": {"Ulimits": [{"Name": "a", "Soft": 1, "Hard": 2}]},
    "--userns=host": {"UsernsMode": "host"},
    "--uts=host": {"UTSMode": "host"},
    "--volume=/a:/b:z,ro": {"Binds": ["/a:/b:ro,z"]},
    "--volumes-from=a": {"VolumesFrom": ["a"]},
}


@pytest.mark.parametrize("option", [*IN_CONFIG, *IN_HOST_CONFIG])
def test_an_option_reaches_the_engine(option: str) -> None:
    spec = service_plan([{**WEB, "command": ["a"], "arguments": ["--hostname=h", option]}]).specs["web"]
    least = {"Image": "x", "Cmd": ["a"], "Hostname": "h"}
    expected = least | IN_CONFIG.get(option, {}) | {"HostConfig": IN_HOST_CONFIG.get(option, {})}
    assert json.loads(json.dumps(build_request(spec.config, "x", "", False))) == expected


def test_no_field_is_left_out_of_the_request() -> None:
    tested = {"command", "ports", *list_changes(ContainerConfig(), parse_arguments([*IN_CONFIG, *IN_HOST_CONFIG]))}
    rest = {field.name for field in dataclasses.fields(ContainerConfig)} - tested
    # the first two are parameters of the request, and the supervisor reads the files into the environment
    assert rest == {"container_name", "platform", "env_file"}


@pytest.mark.parametrize(
    ("keys", "hostname"),
    [
        ({"replicas": 2}, "a-b-c-%i"),
        ({"once": True}, "a-b-c"),
        ({"global": True}, "a-b-c-%l"),
        ({"arguments": ["--hostname=own"]}, "own"),
        ({"arguments": ["--network=none"]}, "a-b-c-%i"),
        ({"arguments": ["--network=host"]}, None),
        ({"arguments": ["--uts=host"]}, None),
        ({"namespaces": {"network": "web"}}, None),
    ],
)
def test_a_replica_has_a_lasting_host_name_unless_it_shares_one(keys: dict[str, Any], hostname: str | None) -> None:
    assert service_plan([WEB, {**WEB, "name": "a_b.c", **keys}]).specs["a_b.c"].config.hostname == hostname


def test_a_container_name_is_for_one_replica() -> None:
    (error,) = service_plan([{**WEB, "replicas": 2, "arguments": ["--name=front"]}]).errors
    assert "its 2 replicas cannot all have the container name front" in error
    plan = service_plan([{**WEB, "replicas": 2, "arguments": ["--name=front%i"]}])
    assert plan.specs["web"].config.container_name == "front%i"
