# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A folder of Quadlets as people publish them, unchanged on three machines with Debian 13 that lose one."""

import hashlib
import io
import json
import os
import shutil
import subprocess
import tarfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
from support.lab import PROGRAMS, Lab, unchanged, words
from support.podman import PODMAN
from support.wait import wait

PHOTOS = Path(__file__).resolve().parent / "photos"
SHOP = Path(__file__).resolve().parents[2] / "examples/services/shop.yml"
CONTAINERS = len(list(PHOTOS.glob("*.container")))
CLUSTER = os.environ.get("QUADLETS_CLUSTER", "quadlets")
POD = r"""
mkdir -p one && cd one
echo '[Pod]' > one.pod
cat > only.container << END
[Container]
Image=localhost/flotilla/busybox:1
Pod=one.pod
RunInit=true
Exec=sleep infinity
END
fleetctl start ./
"""
CONTAINER = "[Container]\nImage=localhost/flotilla/busybox:1\nRunInit=true\nVolume=rows.volume:/rows\n"
SLEEP = "[Container]\nImage=localhost/flotilla/busybox:1\nRunInit=true\nExec=sleep infinity\n"
ONCE = "[Service]\nType=oneshot\n"
SLOW = "[Service]\nExecStartPre=sleep 5\n"
BUILD = f"{SLOW}[Build]\nImageTag=localhost/tool:1\nSetWorkingDirectory=/srv/tool\nFile=/srv/tool/%s\n"
BLOG = {
    "rows.volume": "[Volume]\n",
    "db.container": f"{CONTAINER}Exec=sleep infinity\n",
    "a-migration.container": f"[Unit]\nAfter=db.service\n{CONTAINER}Exec=touch /rows/migrated\n{ONCE}",
    "jobs/dump.container": f"{CONTAINER}Exec=touch /rows/dumped\n{ONCE}",
    "jobs/dump.timer": "[Timer]\nOnActiveSec=1d\n",
    "tool.build": BUILD % "first",
    "tool.container": "[Container]\nImage=tool.build\nRunInit=true\nExec=sleep infinity\n",
    "app.kube": "[Kube]\nYaml=app.yml\n",
    "app.yml": """\
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: "localhost/flotilla/busybox:1", command: [sleep, infinity]}]
""",
}
NEWER_KEY = r"""
mkdir -p new && cd new
fleetctl cat photos-server.container | sed 's/^Image=/Memory=64m\n&/' > photos-server.container
fleetctl start --replace photos-server.container 2>&1 || true
"""


def page(lab: Lab) -> str:
    """That of the application."""
    return lab.get(2283, "/", 1)


def addresses_of_units(lab: Lab, host: str) -> dict[str, str]:
    """The address of each running container's machine, as ``host`` knows it."""
    rows = [line.split() for line in lab.on(host, "fleetctl list-units --no-legend").splitlines()]
    return {row[0]: row[1].rpartition("/")[2] for row in rows if row[2:4] == ["active", "running"]}


def place_of(lab: Lab, unit: str) -> str:
    """The host that runs a unit."""
    return lab.hosts[lab.addresses.index(addresses_of_units(lab, lab.hosts[0])[unit])]


def inside(lab: Lab, unit: str, command: str) -> str:
    """The output of a command in a unit's container."""
    return lab.on(place_of(lab, unit), f"fleetctl exec {unit} -- {command}").strip()


def deploy(lab: Lab, folder: Path, files: Mapping[str, str], fails: bool = False) -> str:
    """Write the files into the folder and deploy it; returns what the play said."""
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
    return lab.play("quadlets.yml", quadlets=str(folder), fails=fails)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with Lab(tmp_path_factory.mktemp("quadlets"), CLUSTER, "p-", suite="trixie") as made:
        made.play("site.yml", **PODMAN)
        yield made


def has_photos(lab: Lab) -> bool:
    return "photos-server" in lab.fleetctl("list-unit-files")


@pytest.fixture
def photos(lab: Lab) -> None:
    if not has_photos(lab):
        lab.play("quadlets.yml", quadlets=str(PHOTOS))
        wait("the application's page", 30, lambda: page(lab))


def test_a_folder_comes_up_on_one_machine_and_a_second_run_changes_nothing(lab: Lab) -> None:
    if has_photos(lab):
        lab.play("quadlets.yml", quadlets=str(PHOTOS), quadlets_state="absent")
    lab.play("quadlets.yml", quadlets=str(PHOTOS))
    where = addresses_of_units(lab, lab.hosts[0])
    assert (len(where), len(set(where.values()))) == (CONTAINERS, 1)
    assert wait("the application's page", 30, lambda: page(lab))
    assert unchanged(lab.play("quadlets.yml", quadlets=str(PHOTOS)))


def what_a_named_folder_has_no_more_goes_and_the_rest_runs_on(lab: Lab, tmp_path: Path) -> None:
    def running() -> set[str]:
        return {line for host in lab.hosts for line in lab.on(host, "podman ps --no-trunc -q").split()}

    before = running()
    folder = Path(shutil.copytree(PHOTOS, tmp_path / "photos"))
    lab.play("quadlets.yml", quadlets=str(folder), service_application="photos")
    assert running() == before
    (folder / "photos-backup.container").unlink()
    lab.play("quadlets.yml", quadlets=str(folder), service_application="photos")
    assert len(running() & before) == CONTAINERS - 1
    assert "photos-backup.container" not in addresses_of_units(lab, lab.hosts[0])
    lab.play("quadlets.yml", quadlets=str(PHOTOS), service_application="photos")


def a_file_that_vault_has_encrypted_is_the_same_file(lab: Lab, tmp_path: Path) -> None:
    folder = Path(shutil.copytree(PHOTOS, tmp_path / "my photos"))
    (tmp_path / "password").write_text("word")
    vault = [f"--vault-password-file={tmp_path}/password"]
    program = PROGRAMS / "ansible-vault"
    subprocess.run([program, "encrypt", *vault, folder / "photos.env"], check=True, capture_output=True, input=b"")
    assert unchanged(lab.play("quadlets.yml", more=vault, quadlets=str(folder), service_application="photos"))


@pytest.mark.usefixtures("photos")
def test_a_folder_with_a_name(lab: Lab, tmp_path: Path) -> None:
    what_a_named_folder_has_no_more_goes_and_the_rest_runs_on(lab, tmp_path)
    a_file_that_vault_has_encrypted_is_the_same_file(lab, tmp_path)


@pytest.mark.usefixtures("photos")
def test_all_of_it_waits_for_its_machine_and_runs_elsewhere_once_its_data_are_given_up(lab: Lab) -> None:
    lost = lab.addresses.index(addresses_of_units(lab, lab.hosts[0])["photos-server.container"])
    witness = lab.hosts[lost - 1]
    lab.kill(lab.hosts[lost])
    wait("the loss", 60, lambda: "sticks to machine" in lab.fleetctl("list-unit-files --fields=unit,reason", witness))
    assert not addresses_of_units(lab, witness)
    volumes = json.loads(lab.on(witness, "flotilla volume ls --format=json"))
    lab.on(witness, f"flotilla volume rm --yes {' '.join(one['name'] for one in volumes if not one['present'])}")
    wait("the application's page", 60, lambda: page(lab))
    wait("all containers", 30, lambda: len(addresses_of_units(lab, witness)) == CONTAINERS)
    lab.revive()


@pytest.mark.usefixtures("photos")
def test_what_podman_refuses_stops_nothing(lab: Lab) -> None:
    host = lab.hosts[0]
    said = lab.on(host, NEWER_KEY)
    assert "refuses it: photos-server.container line" in said
    assert "unsupported key 'Memory'" in said
    assert page(lab)


def test_the_only_container_of_a_pod_is_restarted(lab: Lab) -> None:
    host = lab.hosts[0]
    lab.on(host, POD)
    lab.on(host, "fleetctl restart only.container")
    assert {"one.pod", "only.container"} <= set(addresses_of_units(lab, host))
    lab.on(host, "fleetctl destroy one/")


def test_jobs_builds_and_pods_of_kubernetes(lab: Lab, tmp_path: Path) -> None:
    host = lab.hosts[0]
    (tmp_path / "jobs").mkdir()
    for name, text in BLOG.items():
        (tmp_path / name).write_text(text)
    for one in lab.hosts:
        recipe = "printf 'FROM localhost/flotilla/busybox:1\\nENV V=%s\\n' $v >/srv/tool/$v"
        lab.on(one, f"mkdir /srv/tool; for v in first second; do {recipe}; done")

    lab.play("quadlets.yml", quadlets=str(tmp_path))
    assert inside(lab, "db.container", "ls /rows") == "migrated"
    assert inside(lab, "app.kube", "hostname") == "app"

    before = place_of(lab, "db.container")
    lab.on(host, f"timeout 120 fleetctl drain {before} && fleetctl undrain {before}")
    assert place_of(lab, "db.container") != before
    lab.on(place_of(lab, "db.container"), "systemctl is-active dump.timer && systemctl start dump.service")
    assert inside(lab, "db.container", "ls /rows").split() == ["dumped", "migrated"]

    (tmp_path / "tool.build").write_text(BUILD % "second")
    lab.play("quadlets.yml", quadlets=str(tmp_path))
    assert "V=second" in inside(lab, "tool.container", "env")
    (tmp_path / "tool.build").write_text(BUILD % "none")
    assert "tool-build.service" in lab.play("quadlets.yml", quadlets=str(tmp_path), fails=True)
    lab.play("quadlets.yml", quadlets=str(tmp_path), quadlets_state="absent")


def test_data_ports_and_names_decide_where_units_run(lab: Lab, tmp_path: Path) -> None:
    host = lab.hosts[0]
    files = {
        "plain.container": f"{SLEEP}Volume=plain:/data\nPublishPort=8070:80\n",
        "second.container": f"{SLEEP}PodmanArgs=-p 8070:80\n",
        "vpn.container": f"{SLEEP}ContainerName=tunnel\nNetwork=wan\n[Service]\nExecStartPre=sleep 3\n",
        "client.container": f"{SLEEP}Network=container:tunnel\n",
        "outer.network": "[Network]\nNetworkName=wan\n",
    }
    deploy(lab, tmp_path, files)
    where = addresses_of_units(lab, host)
    assert where["plain.container"] != where["second.container"]
    assert where["vpn.container"] == where["client.container"]

    inside(lab, "plain.container", "touch /data/row")
    lab.play("quadlets.yml", quadlets=str(tmp_path), quadlets_state="absent")
    deploy(lab, tmp_path / "renamed", {"a.container": SLEEP, "rows.container": f"{SLEEP}Volume=plain:/data\n"})
    assert inside(lab, "rows.container", "ls /data") == "row"
    lab.play("quadlets.yml", quadlets=str(tmp_path / "renamed"), quadlets_state="absent")


def test_secrets_come_from_the_cluster_and_go_with_their_unit(lab: Lab, tmp_path: Path) -> None:
    unit = f"{SLEEP}Secret=pw,type=env,target=PW\nSecret=pw\nEnvironmentFile=./%n.env\n"
    for password in ("first", "second"):
        deploy(lab, tmp_path, {"keys.container": unit, "secrets/pw": password, "keys.service.env": "A=1\n"})
        assert {f"PW={password}", "A=1"} <= set(inside(lab, "keys.container", "env").split())
        assert inside(lab, "keys.container", "cat /run/secrets/pw") == password
    lab.play("quadlets.yml", quadlets=str(tmp_path), quadlets_state="absent")
    for host in lab.hosts:
        wait(f"no secret on {host}", 30, lambda host=host: not lab.on(host, "podman secret ls --quiet").strip())


def test_auto_update_brings_a_new_image(lab: Lab, tmp_path: Path) -> None:
    for host in lab.hosts:
        lab.on(host, "podman tag localhost/flotilla/busybox:1 localhost/moving:1")
    deploy(lab, tmp_path, {"moving.container": f"{SLEEP}Image=localhost/moving:1\nAutoUpdate=local\n"})
    place = place_of(lab, "moving.container")
    assert lab.on(place, "systemctl is-active podman-auto-update.timer").strip() == "active"
    build = "printf 'FROM localhost/flotilla/busybox:1\\nENV V=2\\n' | podman build --tag localhost/moving:1 -"
    lab.on(place, f"{build} && systemctl start podman-auto-update.service")
    wait("the new container", 30, lambda: "moving.container" in addresses_of_units(lab, place))
    assert "V=2" in inside(lab, "moving.container", "env")
    lab.play("quadlets.yml", quadlets=str(tmp_path), quadlets_state="absent")


def test_a_network_that_podman_cannot_make_says_why(lab: Lab, tmp_path: Path) -> None:
    files = {"bad.network": "[Network]\nDriver=nonsense\n", "lost.container": f"{SLEEP}Network=bad.network\n"}
    assert "failed to find driver" in words(deploy(lab, tmp_path, files, fails=True))
    assert "failed to find driver" in lab.on(lab.hosts[0], "fleetctl journal bad.network")
    lab.play("quadlets.yml", quadlets=str(tmp_path), quadlets_state="absent")


def test_an_image_keeps_its_health_check_when_it_is_built_and_loaded(lab: Lab, tmp_path: Path) -> None:
    (tmp_path / "image").mkdir()
    (tmp_path / "image/Dockerfile").write_text("FROM localhost/flotilla/busybox:1\nHEALTHCHECK CMD true\n")
    play, archive = str(Path(__file__).with_name("healthcheck.yml")), tmp_path / "both.tar"
    lab.play(play, context=str(tmp_path / "image"), archive=str(tmp_path / "built.tar.gz"))
    add_oci_layout(tmp_path / "built.tar.gz", archive)
    check = "podman image inspect --format '{{json .Config.Healthcheck}}' checked:1"
    # the first host has lost the check by a plain "podman load"; the others do not have the image
    lab.on(lab.hosts[0], "podman rmi checked:1")
    lab.play(play, archive=str(archive), by_hand=True)
    assert lab.on(lab.hosts[0], check).strip() == "null"
    lab.play(play, archive=str(archive))
    assert all("CMD-SHELL" in lab.on(host, check) for host in lab.hosts)
    assert unchanged(lab.play(play, archive=str(archive)))


def add_oci_layout(source: Path, target: Path) -> None:
    """Copy an archive of one image as docker 25 and later save it: with an OCI layout beside manifest.json."""
    with tarfile.open(source) as old, tarfile.open(target, "w") as new:

        def add(name: str, content: bytes) -> None:
            member = tarfile.TarInfo(name)
            member.size = len(content)
            new.addfile(member, io.BytesIO(content))

        def blob(content: bytes, kind: str) -> dict[str, Any]:
            digest = hashlib.sha256(content).hexdigest()
            add(f"blobs/sha256/{digest}", content)
            return {
                "mediaType": f"application/vnd.oci.image.{kind}",
                "digest": f"sha256:{digest}",
                "size": len(content),
            }

        files = {member.name: old.extractfile(member).read() for member in old if member.isfile()}
        (entry,) = json.loads(files["manifest.json"])
        config = blob(files[entry["Config"]], "config.v1+json")
        layers = [blob(files[name], "layer.v1.tar") for name in entry["Layers"]]
        image = blob(json.dumps({"schemaVersion": 2, "config": config, "layers": layers}).encode(), "manifest.v1+json")
        image["annotations"] = {"io.containerd.image.name": "docker.io/library/checked:1"}
        first, *rest = (f"blobs/sha256/{one['digest'][7:]}" for one in (config, *layers))
        add("index.json", json.dumps({"schemaVersion": 2, "manifests": [image]}).encode())
        add("oci-layout", b'{"imageLayoutVersion": "1.0.0"}')
        add("manifest.json", json.dumps([{"Config": first, "RepoTags": ["checked:1"], "Layers": rest}]).encode())


def test_role_service_deploys_to_machines_with_podman(lab: Lab) -> None:
    """With a name, a password, a volume and a proxy; and an update."""
    for version in ("1", "2"):
        lab.play(str(SHOP), version=version)
        assert lab.get(8093, "/") == f"Shop {version}\n"
        assert lab.get(8093, "/cgi-bin/stock").strip() == "The shop has apples"
    assert unchanged(lab.play(str(SHOP), version="2"))
    lab.play(str(SHOP), gone=True)


@pytest.mark.usefixtures("photos")
def test_the_folder_is_removed_and_volumes_stay(lab: Lab) -> None:
    lab.play("quadlets.yml", quadlets=str(PHOTOS), quadlets_state="absent")
    for host in lab.hosts:
        wait(f"no container on {host}", 60, lambda host=host: not lab.on(host, "podman ps --quiet").strip())
    assert not lab.on(lab.hosts[0], "fleetctl list-unit-files --no-legend").strip()
    assert any("photos-uploads" in lab.on(host, "podman volume ls --quiet") for host in lab.hosts)
