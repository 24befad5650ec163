# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What README.md and other documents name is there: targets, files, commands, variables; and examples work."""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from run_ansible_test import is_ignored
from support.markdown import dead_links, links
from support.planning import service_plan

from flotilla.cli.fleetctl.commands import COMMANDS
from flotilla.common.unit import file as _unit_file

ROOT = Path(__file__).resolve().parents[2]
DOCUMENTS = sorted(
    str(path.relative_to(ROOT))
    for pattern in ("*.md", "docs/*.md", "roles/*/README.md", "vagrant/README.md", "tests/faults/README.md")
    for path in ROOT.glob(pattern)
)
TARGETS = set(re.findall(r"^([a-z-]+):.*##", (ROOT / "Makefile").read_text(), re.MULTILINE))
PLAYBOOKS = {path.stem for path in ROOT.glob("playbooks/*.yml")}
ROLES = {path.parent.name for path in ROOT.glob("roles/*/tasks")}
PLUGINS = {path.stem for path in ROOT.glob("plugins/*/[a-z]*.py")}
MADE = (
    "inventories/local",
    "tests/output",
    "vagrant/boxes",
    "vagrant/seeds",
    "vagrant/user-data",
)
"""What commands or their users make in a clone."""
KEPT = (".pki/flotilla/etcd-peer-ca.key", ".discovery/flotilla.token", ".cloud-config/a/user-data", ".netboot/a.secret")
"""What playbooks keep beside an inventory."""


def text_of(document: str) -> str:
    return (ROOT / document).read_text(encoding="utf-8")


def blocks(document: str, language: str = r"\w*") -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```$", text_of(document), re.MULTILINE | re.DOTALL)


def code(document: str) -> str:
    """All that is set as code, a span or a line of a block each line."""
    prose = re.sub(r"^```.*?^```$", "", text_of(document), flags=re.MULTILINE | re.DOTALL)
    return "\n".join(
        [*re.findall(r"`([^`\n]+)`", prose), *blocks(document), *re.findall(r"^    (\S.*)", prose, re.MULTILINE)]
    )


@pytest.fixture(params=DOCUMENTS)
def document(request: pytest.FixtureRequest) -> str:
    return str(request.param)


def test_links_lead_somewhere(document: str) -> None:
    assert dead_links(ROOT / document, ROOT) == []


def test_the_contents_list_every_page() -> None:
    """The site's navigation is made from it."""
    listed = {(ROOT / "docs" / link).resolve() for link in links(ROOT / "docs/README.md")}
    pages = {ROOT / page for page in DOCUMENTS if not page.startswith("tests/")}
    assert pages - listed == {ROOT / "docs/README.md"}, "add the page to docs/README.md"


def test_the_readme_stays_short() -> None:
    """Details belong in docs/."""
    readme = (ROOT / "README.md").read_bytes()
    assert len(readme) <= 12_101
    assert readme.count(b"\n") <= 228


def test_make_has_the_targets(document: str) -> None:
    assert set(re.findall(r"\bmake ([a-z][a-z-]+)", code(document))) <= TARGETS


def test_files_are_there(document: str) -> None:
    tops = "docs|examples|inventories|molecule|playbooks|requirements|roles|tests|tools|vagrant"
    for path in re.findall(rf"(?:^|(?<=[\s'@<]))(?:\./)?((?:{tops})/[\w@./*-]*)", code(document), re.MULTILINE):
        assert path.startswith(MADE) or list(ROOT.glob(path.rstrip("/."))), path


def test_names_in_the_collection_are_there(document: str) -> None:
    names = set(re.findall(r"\bflotilla\.cluster\.([a-z]\w*)", code(document)))
    assert names <= PLAYBOOKS | ROLES | PLUGINS | {"extensions"}


def test_playbooks_are_there(document: str) -> None:
    """Names such as `etcd_scale.yml`, which stand alone in the text."""
    names = set(
        re.findall(r"^((?:etcd|rotate)_\w+|site|status|reset|reboot|drain|undrain)\.yml", code(document), re.MULTILINE)
    )
    assert names <= PLAYBOOKS


@pytest.fixture(scope="module")
def known() -> set[str]:
    """The words of all playbooks and roles."""
    sources = [*ROOT.glob("playbooks/**/*.yml"), *ROOT.glob("roles/*/*/*.yml"), *ROOT.glob("vagrant/*.yml")]
    return set(re.findall(r"\w+", "\n".join(path.read_text() for path in sources)))


def test_variables_are_known(document: str, known: set[str]) -> None:
    assert set(re.findall(r"-e '?([a-z]\w*)=", code(document))) <= known


def test_fleetctl_has_the_commands(document: str) -> None:
    assert set(re.findall(r"\bfleetctl ([a-z][a-z-]+)\b", code(document))) <= set(COMMANDS)


@pytest.mark.parametrize(
    ("kind", "there"),
    [
        ("playbooks", {f"{name}.yml" for name in PLAYBOOKS}),
        ("roles", ROLES),
        ("modules", {path.stem for path in ROOT.glob("plugins/modules/*.py")}),
        ("inventories", {path.stem for path in ROOT.glob("plugins/inventory/*.py")}),
    ],
)
def test_the_reference_is_complete(kind: str, there: set[str]) -> None:
    first_cells = "\n".join(re.findall(r"^\| (.*?) \|", text_of("docs/reference.md"), re.MULTILINE))
    assert there, kind
    assert there <= set(re.findall(r"[`[]([\w.]+)[`\]]", first_cells))


def test_every_key_of_x_fleet_is_described() -> None:
    section = text_of("docs/units.md").partition("## Where a unit runs")[2].partition("\n## ")[0]
    described = set(re.findall(r"^\| .*", section, re.MULTILINE))
    keys = {key for row in described for key in re.findall(r"`([A-Z]\w+)=", row)}
    older = {key for key in _unit_file.KNOWN_KEYS if key.startswith("X-")}
    assert keys == _unit_file.KNOWN_KEYS - older


def test_the_section_of_a_unit_can_be_used() -> None:
    (section,) = blocks("README.md", "ini")
    options = _unit_file.parse_unit(section.encode())
    _unit_file.check_requirements(options)
    assert _unit_file.requirements("a.service", options).unknown == ()


def run(program: str, *arguments: str) -> str:
    """What a program of Ansible prints that has nothing to complain about."""
    command = [str(Path(sys.executable).with_name(program)), *arguments]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def test_the_readmes_inventory_and_playbook_work(tmp_path: Path) -> None:
    inventory, playbook, *_others = blocks("README.md", "yaml")
    (tmp_path / "inventory.yml").write_text(inventory)
    groups: dict[str, Any] = json.loads(run("ansible-inventory", "-i", str(tmp_path / "inventory.yml"), "--list"))
    hosts = ["node-1", "node-2", "node-3"]
    assert [groups[group]["hosts"] for group in ("etcd", "machines")] == [hosts, hosts]
    node = groups["_meta"]["hostvars"]["node-3"]
    assert (node["ansible_host"], node["ansible_user"]) == ("192.0.2.13", "root")
    given = yaml.safe_load(playbook)[0]["roles"][0]["vars"]
    assert service_plan(given["service_list"], [], given["service_application"], given["service_proxies"]).errors == []


def test_every_role_has_a_playbook_that_can_be_read(tmp_path: Path) -> None:
    named, groups = set(), set()
    for document in DOCUMENTS:
        for number, block in enumerate(blocks(document, "yaml")):
            content = yaml.safe_load(block)
            if isinstance(content, list) and "hosts" in content[0]:
                groups |= {group for play in content for group in re.findall(r"[a-z]+", play["hosts"])}
                named |= {str(role["role"]) for play in content for role in play.get("roles", [])}
                (tmp_path / f"{document.replace('/', '-')}-{number}.yml").write_text(block)
    # what boots from the network is served by a playbook of its own
    assert named == {f"flotilla.cluster.{role}" for role in ROLES - {"netboot"}}
    plays = [str(path) for path in tmp_path.iterdir()]
    inventory = tmp_path / "inventory.json"
    inventory.write_text(json.dumps({group: {"hosts": {"node-1": None}} for group in groups - {"localhost"}}))
    run("ansible-playbook", "-i", str(inventory), "--syntax-check", *plays)


@pytest.mark.parametrize("folder", ["", "inventories/", "inventories/mine/", "vagrant/"])
def test_what_playbooks_keep_beside_an_inventory_is_neither_committed_nor_packed(folder: str) -> None:
    patterns = yaml.safe_load((ROOT / "galaxy.yml").read_text())["build_ignore"]
    for kept in KEPT:
        assert is_ignored(folder + kept, patterns), kept
        done = subprocess.run(["git", "-C", str(ROOT), "check-ignore", "--quiet", folder + kept], check=False)
        assert done.returncode == 0, kept
