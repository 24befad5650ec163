# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla init``: what it writes, what it leaves alone, and what ``up`` then plans."""

import io
import json
import re
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
import yaml
from support.commands import ROOT
from support.planning import report

from flotilla.cli.flotilla.init_inventory import Login, count_hosts, parse_logins, render_inventory
from flotilla.cli.flotilla.main import main
from flotilla.compose.context import pack
from flotilla.compose.trees import read_tree
from flotilla.deploy.backup_settings import read_backup_settings
from flotilla.deploy.sources import Sources
from flotilla.messages.errors import UsageError
from flotilla.messages.machine_requests import Image
from flotilla.spec.deployment import Build

THREE = ("192.0.2.11", "192.0.2.12", "192.0.2.13")
MACHINES = tuple(report(f"core-0{number}") for number in (1, 2, 3))
OWN = "compose.flotilla.yaml"
SHOP = """\
services:
  web:
    image: shop:1
    ports: ["8080:8000"]
  db:
    image: postgres:17
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: ["data:/var/lib/postgresql/data"]
volumes:
  data:
"""
BUILT = SHOP.replace("image: shop:1", "build: .")
VARIABLES = {"SHOP_PASSWORD": "secret"} | dict.fromkeys(
    ("DB_PASSWORD", "SECRET_KEY", "PG_PASSWORD", "PG_REPLICATION_PASSWORD", "BACKUP_PASSWORD", "STORAGE_KEY"), "secret"
)


def read_all(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class Shop:
    """An application's folder, which is the current one."""

    def __init__(self, files, capfd):
        self.files, self.folder, self._capfd = files, files.folder, capfd

    def write(self, texts):
        for name, text in texts.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_bytes(text.encode())

    def init(self, *words, status=0):
        assert main(["init", *(words or THREE)]) == status, self._capfd.readouterr()
        return "".join(self._capfd.readouterr())

    def plan(self, path="shop"):
        plan = self.files.plan(path, variables=VARIABLES, reports=MACHINES)
        assert plan.errors == []
        return plan

    def has_standby(self, path="shop"):
        return "StandbySec" in repr(self.plan(path).planned.units)


@pytest.fixture
def shop(files, monkeypatch, capfd):
    monkeypatch.chdir(files.folder)
    return Shop(files, capfd)


def test_up_then_has_a_standby_and_nothing_that_is_made_up(shop):
    shop.write({"compose.yaml": SHOP})
    said = shop.init()
    assert "  ansible-playbook -i inventory.yml --ask-vault-pass flotilla.cluster.site\n" in said
    assert "flotilla secret set DB_PASSWORD" in said
    assert ("NO BACKUP" in said, "NO FAILOVER" in said) == (True, False)
    assert shop.plan().planned.config.model["x-flotilla"] == {"db": {"standby": "1m"}}
    assert shop.has_standby("shop/compose.yaml")
    written = read_all(shop.folder)
    assert (written["compose.yaml"], set(written)) == (
        SHOP.encode(),
        {"compose.yaml", OWN, "inventory.yml", ".gitignore"},
    )
    assert "standby copy" in shop.init()
    assert read_all(shop.folder) == written


def test_the_proposals_work_once_their_signs_are_removed(shop):
    shop.write({"compose.yaml": SHOP})
    shop.init()
    head, body = re.split(r"(?m)(?=^# services)", (shop.folder / OWN).read_text())
    shop.write({OWN: head + re.sub(r"(?m)^( *)# ", r"\1", body)})
    plan = shop.plan()
    assert plan.describe("web")["replicas"] == 2
    assert plan.planned.config.model["x-flotilla"].keys() == {"db", "web", "backup"}
    assert not re.search("NO |No ", shop.init())
    # as "flotilla restore" does after a total loss
    assert "your-storage.example" in read_backup_settings(Sources(compose=["."]), [], lambda _name: "typed").target


@pytest.mark.parametrize("count", [1, 2])
def test_fewer_than_three_machines_are_said_to_have_no_failover(shop, count):
    shop.write({"compose.yaml": SHOP})
    assert "NO FAILOVER: it takes three machines" in shop.init(*THREE[:count])
    assert not shop.has_standby()
    shop.write({"inventory.yml": render_inventory(parse_logins(THREE))})
    assert f"Set this in {OWN}: x-flotilla: {{db: {{standby: 1m}}}}" in shop.init(THREE[0])


def test_an_override_and_a_section_of_the_users_count_too(shop):
    override = "services: {web: {environment: {A: b}}}\nx-flotilla: {db: {start_timeout: 77}, web: {etcd: true}}\n"
    shop.write({"compose.yaml": SHOP, "compose.override.yaml": override})
    shop.init()
    model = shop.plan().planned.config.model
    assert model["x-flotilla"] == {"db": {"start_timeout": 77, "standby": "1m"}, "web": {"etcd": True}}
    assert model["services"]["web"]["environment"] == {"A": "b"}


def test_another_file_is_deployed_by_the_command_that_is_printed(shop):
    shop.write({"prod.yaml": SHOP.replace("${DB_PASSWORD}", "${DB_PASSWORD:?}")})
    assert f"  flotilla -f prod.yaml -f {OWN} up\n" in shop.init("-f", "prod.yaml", *THREE)
    assert Sources(compose=["prod.yaml"]).list_files() == [str(shop.folder / "prod.yaml")]


@pytest.mark.parametrize(
    ("source", "words"),
    [
        ("examples/gallery", "standby copy"),
        ("examples/patroni", "NO STANDBY"),
        ("examples/hello", "No volume"),
        ("tests/compose/apps/photos", "/srv/immich/postgres is a folder of the machine"),
        *((f"tests/compose/apps/{name}", "standby copy") for name in ("blog", "git", "monitoring", "workflows")),
    ],
)
def test_real_files_are_planned_as_it_says(shop, source, words):
    shutil.copytree(ROOT / source, shop.folder, dirs_exist_ok=True)
    assert words in shop.init()
    assert shop.has_standby() == (words == "standby copy")


def test_secrets_reach_neither_git_nor_a_build(shop):
    compose = f"{BUILT}secrets: {{token: {{file: keys/token}}}}\n".replace(
        "build: .", "build: .\n    env_file: [web.env]\n    secrets: [token]"
    )
    secrets = dict.fromkeys((".env", "web.env", "keys/token"), "A=b\n")
    shop.write({"compose.yaml": compose, "Dockerfile": "FROM a\nCOPY . .\n", ".gitignore": "a\r\nb", **secrets})
    shop.init()
    assert (shop.folder / ".gitignore").read_bytes().startswith(b"a\r\nb\r\n#")
    listed = subprocess.check_output("git init -q && git ls-files -o --exclude-standard", shell=True, text=True)
    assert set(listed.split()) == {".dockerignore", ".gitignore", "Dockerfile", "compose.yaml", OWN, "inventory.yml"}
    assert list_context(shop.folder) == {".dockerignore", ".gitignore", "Dockerfile", "compose.yaml", OWN, "keys"}


@pytest.mark.parametrize("texts", [{"Dockerfile": "FROM a\nCOPY ./.env /app/\n"}, {".dockerignore": "!.env\n"}])
def test_a_build_keeps_what_it_asks_for(shop, texts):
    shop.write({"compose.yaml": BUILT, "Dockerfile": "FROM a\n", ".env": "", **texts})
    shop.init()
    assert list_context(shop.folder) & {".env", "inventory.yml"} == {".env"}


def list_context(folder):
    stream = io.BytesIO()
    pack(Build("a", str(folder)), stream)
    with tarfile.open(fileobj=io.BytesIO(stream.getvalue())) as archive:
        return {match[1] for name in archive.getnames() if (match := re.fullmatch(r"files/\w+-0/(.+)", name))}


def test_a_clusters_keys_leave_with_no_project_whatever_it_ignores(shop):
    names = (
        "Dockerfile",
        ".pki/flotilla/etcd-client-ca.crt",
        ".pki/flotilla/etcd-client-ca.key",
        "chrome/.pki/nssdb/a",
    )
    shop.write(dict.fromkeys(names, "a"))
    others = {"Dockerfile", "chrome", "chrome/.pki", "chrome/.pki/nssdb", "chrome/.pki/nssdb/a"}
    assert list_context(shop.folder) == others
    assert {one.path for one in read_tree(str(shop.folder)).entries} == {"", *others}


@pytest.mark.parametrize(
    ("texts", "words"),
    [
        ({"compose.yaml": "services: [\n"}, "compose.yaml:2"),
        ({"inventory.yml": "machines: {hosts: {192.0.2.11: }}"}, "lacks 192.0.2.12, 192.0.2.13"),
    ],
)
def test_what_is_refused_leaves_no_file(shop, texts, words):
    shop.write(texts)
    assert words in shop.init(status=1)
    assert read_all(shop.folder).keys() == texts.keys()


def test_ansible_reads_each_kind_of_address(tmp_path):
    logins = parse_logins(["ada@2001:DB8::1", "[2001:db8::2]:2222", "no", "root@Node.example:22"])
    assert logins[:2] == [Login("ada", "2001:db8::1"), Login("root", "2001:db8::2", 2222)]
    (path := tmp_path / "inventory.yml").write_text(render_inventory(logins))
    command = [Path(sys.executable).with_name("ansible-inventory"), "-i", path, "--list"]
    groups = json.loads(subprocess.check_output(command, stdin=subprocess.DEVNULL))
    hosts = list(groups["_meta"]["hostvars"].values())
    assert [one["ansible_host"] for one in hosts] == ["2001:db8::1", "2001:db8::2", "no", "node.example"]
    assert [one.get("ansible_become") for one in hosts] == [True, None, None, None]
    assert (len(groups["etcd"]["hosts"]), len(groups["machines"]["hosts"])) == (3, 4)


def test_each_bad_address_is_named():
    bad = [
        "192.0.2.300",
        "10.1",
        "192.0.2.0/24",
        "a,b",
        "",
        "@a",
        "a@",
        "a:0",
        "a:x",
        "1::2::3",
        "::",
        "{{a}}",
        "ssh://a",
    ]
    with pytest.raises(UsageError) as error:
        parse_logins([*bad, "a", "ada@A:22"])
    expected = [*(f"{word!r} is no address" for word in bad), "'ada@A:22' is given twice"]
    assert str(error.value).startswith("; ".join(expected))


def test_hosts_of_inner_groups_count():
    inventory = yaml.safe_load("all: {children: {machines: {hosts: {a: , b: }}, etcd: {children: {machines: }}}}")
    assert count_hosts(inventory, "etcd") == 2


def test_the_example_project_is_made_from_the_templates(shop, monkeypatch):
    example = ROOT / "examples/project"
    shop.write({"shop/compose.yaml": (example / "shop/compose.yaml").read_text()})
    assert "no compose file here" in shop.init()
    monkeypatch.chdir("shop")
    assert "-i ../inventory.yml" in shop.init()
    written = read_all(shop.folder)
    # the example adds variables of its own
    assert (example / "inventory.yml").read_bytes().startswith(written.pop("inventory.yml"))
    assert written == {f"shop/{name}": text for name, text in read_all(example / "shop").items()}
    assert not shop.has_standby("shop/shop")


def test_a_mistyped_address_makes_no_second_cluster_on_the_machines_of_the_first(shop, monkeypatch):
    shop.write({"inventory.yml": render_inventory(parse_logins(THREE)), "api/compose.yaml": SHOP})
    monkeypatch.chdir("api")
    assert "../inventory.yml exists, and lacks 192.0.2.31" in shop.init(*THREE[:2], "192.0.2.31", status=1)
    assert read_all(shop.folder / "api").keys() == {"compose.yaml"}
    assert shop.init("192.0.2.31").startswith("inventory.yml: written")


def test_a_variable_that_cannot_be_a_secret_is_not_proposed_as_one(shop):
    shop.write({"compose.yaml": SHOP.replace("8080", "${PORT}").replace("shop:1", "shop:${TAG}")})
    said = shop.init()
    assert "Set PORT, TAG in .env" in said
    assert "flotilla secret set DB_PASSWORD  " in said


def test_the_file_that_names_the_compose_files_is_ignored_too(shop):
    shop.write({"docker/base.yml": SHOP, ".env": "COMPOSE_FILE=docker/base.yml\n"})
    shop.init()
    assert "/.env" in (shop.folder / ".gitignore").read_text().splitlines()


def test_an_override_is_said_to_be_deployed(shop):
    shop.write({"compose.yaml": SHOP, "compose.override.yaml": "services: {web: {environment: {DEBUG: '1'}}}"})
    assert "compose.override.yaml is deployed too. If it is for development, add -f compose.yaml" in shop.init()
    assert "deployed too" not in shop.init("-f", "compose.yaml", *THREE)


def test_a_variable_that_leads_to_another_cluster_is_unset_first(shop, monkeypatch):
    shop.write({"compose.yaml": SHOP, "old.conf": "FLEETCTL_TUNNEL=old.example\n"})
    assert "unset" not in shop.init()
    monkeypatch.setenv("FLEETCTL_CLUSTER", "./old.conf")
    assert "Then:\n  unset FLEETCTL_CLUSTER " in shop.init()


def test_a_standby_of_the_users_stays_and_is_not_promised_on_two_machines(shop):
    shop.write({"compose.yaml": f"{SHOP}x-flotilla: {{db: {{standby: 1m}}}}\n"})
    said = shop.init(*THREE[:2])
    assert ("get a standby copy" in said, "a standby needs three machines" in said) == (False, True)
    assert shop.has_standby()


def test_data_that_only_an_unknown_image_declares_are_said_to_have_no_copy(shop):
    shop.write({"compose.yaml": "services: {db: {image: events}}"})
    assert "No volume is mounted" in shop.init()
    plan = shop.files.plan("shop", reports=MACHINES, images={"events": Image("sha256:a", volumes=("/data",))})
    assert [one.detail for one in plan.planned.plan.mounts] == ["shop_db_data:/data  kept, not backed up"]
