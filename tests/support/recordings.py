# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The units, specs and files that role service makes of each example and test application, as text.

tests/recordings/ holds them, tests/tools/test_recordings.py compares them, and ``make recordings`` runs this file to
rewrite them. Only ``_plan`` knows the planner's functions: when those move, it changes and the recordings do not.
"""

import dataclasses
import json
import os
import shutil
import tempfile
from pathlib import Path
from typing import Any
from unittest import mock

from ansible.parsing.dataloader import DataLoader
from ansible.plugins.loader import init_plugin_loader
from ansible.template import Templar
from compose.images import IMAGES

from flotilla.common import codec
from flotilla.deploy.sources import Sources
from flotilla.messages.machine_requests import Image
from flotilla.spec.project_files import unpack
from support import docker_compose
from support.commands import ROOT
from support.planning import Planned, StillCluster, plan_sources, report

FOLDER = ROOT / "tests/recordings"
ROLE = "flotilla.cluster.service"
#: The example with backups. It adds to the compose.yaml beside it.
PRODUCTION = ROOT / "examples/gallery/production.yaml"
#: What the examples ask their users for.
VARIABLES = {
    "domain": "shop.example",
    "service_compose_variables": dict.fromkeys(
        ("DB_PASSWORD", "SECRET_KEY", "PG_PASSWORD", "PG_REPLICATION_PASSWORD"), "example"
    ),
    "pki_host_directory": "/etc/flotilla/pki",
    "shop_password": "example",
    "ansible_play_hosts_all": ["core-01"],
    "hostvars": {"core-01": {"fleet_listen": "192.0.2.11:49153"}},
}
#: The ports and volumes of images, as ``docker image inspect`` gives them. Other images have none.
INSPECTED = {
    name: Image("", ports=tuple(image.ports or ()), volumes=tuple(image.volumes or ()))
    for image in IMAGES
    for name in image.names
}


def sources() -> dict[str, Path]:
    """The playbooks and compose files that are recorded, by the file names of their recordings."""
    playbooks = [path for path in ROOT.glob("examples/*/*.yml") if f"role: {ROLE}\n" in path.read_text()]
    deployed = {path.parent for path in playbooks}
    files = [*ROOT.glob("examples/*/compose.yaml"), *ROOT.glob("tests/compose/apps/*/compose.yaml")]
    found = {f"{path.parent.name}-{path.stem}.txt": path for path in (*playbooks, PRODUCTION)}
    return found | {f"{path.parent.name}-compose.txt": path for path in files if path.parent not in deployed}


def _variables(source: Path) -> dict[str, Any]:
    """The variables with which a playbook calls the role, or with which playbooks/compose.yml would."""
    if source.name == PRODUCTION.name:
        more = {"DOMAIN": "shop.example", "BACKUP_TARGET": "rest:https://backup.example", "BACKUP_PASSWORD": "example"}
        given = {**VARIABLES["service_compose_variables"], **more}
        return {"service_compose": ["compose.yaml", source.name], "service_compose_variables": given}
    if source.name == "compose.yaml":
        has_own = source.with_name(".env").exists()
        files = [source.name, *(path.name for path in source.parent.glob("compose.override.yaml"))]
        return {"service_compose": files, **({"service_compose_variables": {}} if has_own else {})}
    (play,) = (play for play in DataLoader().load_from_file(str(source), trusted_as_template=True) if "roles" in play)
    (role,) = play["roles"]
    return {**play.get("vars", {}), **role["vars"]}


def describe(source: Path) -> Sources:
    """What the role is given for a playbook or compose file."""
    variables, folder = {**VARIABLES, **_variables(source)}, str(source.parent)
    own = {**variables, "playbook_dir": folder, "ansible_search_path": [folder]}
    template = Templar(loader=DataLoader(), variables=own).template
    names = ("service_application", "service_compose", "service_compose_variables", "service_list", "service_proxies")
    name, compose, given, services, proxies = (template(variables.get(name, "")) for name in names)
    return Sources(name, compose, folder, given or {}, services, proxies)


def _plan(sources: Sources) -> Planned:
    """Deploy as the role does, for the first time, to two machines that have nothing but the images."""
    plan = plan_sources(sources, StillCluster(reports=(report("core-01"), report("core-02")), images=INSPECTED))
    assert not plan.errors, plan.errors
    return plan


def _filled(record: object) -> dict[str, object]:
    values = {key: _filled(one) if dataclasses.is_dataclass(one) else one for key, one in vars(record).items()}
    return {key: one for key, one in values.items() if one}


def _format_spec(content: str) -> str:
    """A line for each value of a spec, and for each entry of its mappings, mounts, ports and files."""

    def list_lines(path: str, value: object) -> list[str]:
        if isinstance(value, dict):
            return [line for key, inner in value.items() for line in list_lines(f"{path}.{key}", inner)]
        items = value if isinstance(value, list) and value and isinstance(value[0], dict) else [value]
        return [f"{path[1:]}: {json.dumps(item)}\n" for item in items]

    return "".join(list_lines("", json.loads(content)))


def _format_file(name: str, content: str) -> str:
    """Return a file's text; a tree's is without modes and owners, which differ between checkouts."""
    if "/Tree." not in name:
        return content
    _listing, contents = unpack(content.encode())
    return "".join(f"--> {path}\n{bytes(data).decode()}" for path, data in contents.items() if path)


def _text(plan: Planned) -> str:
    """Units in their order, each service's after its spec, files, and the network; a repeated text is only named."""
    parts, first_with = [], {}
    specs = {file.name: file for file in plan.plan.specs}
    for unit in plan.units:
        for file in [specs.pop(name) for name in list(specs) if name in unit["content"]]:
            parts.append(("spec", {"name": file.name, "mode": file.mode}, _format_spec(file.content)))
        first = first_with.setdefault(unit["content"], unit["name"])
        claims = f"claims: {json.dumps(codec.encode(unit['claims']))}\n" if "claims" in unit else ""
        parts.append(("unit", unit, unit["content"] + claims if first == unit["name"] else f"(the same as {first})\n"))
    parts += [("file", file, _format_file(file["name"], file["content"])) for file in plan.files]
    lines = []
    for kind, entry, content in parts:
        others = {key: value for key, value in entry.items() if key not in ("name", "content", "claims")}
        ending = "" if content.endswith("\n") else "\n(no newline at the end)\n"
        lines.append(f"==> {kind} {entry['name']} {json.dumps(others, sort_keys=True)}\n{content}{ending}")
    lines += [f"==> service {json.dumps(codec.encode(one))}\n" for one in plan.network.services]
    lines += [f"==> route {json.dumps(_filled(one))}\n" for one in plan.network.routes]
    return "\n".join(lines)


def record(source: Path) -> str:
    """The recording of a playbook or compose file. It is the same in any environment and checkout."""
    environment = {"PATH": str(docker_compose.folder())}
    with tempfile.TemporaryDirectory() as scratch, mock.patch.dict(os.environ, environment, clear=True):
        folder = Path(scratch, source.parent.name)
        shutil.copytree(source.parent, folder, ignore=shutil.ignore_patterns("__pycache__"))
        # modes are part of a built image's tag, and git leaves them to the umask
        for path in folder.rglob("*"):
            path.chmod(0o755 if path.stat().st_mode & 0o100 else 0o644)
        plan = _plan(describe(folder / source.name))
    return f"# {source.relative_to(ROOT)}, written by make recordings\n\n{_text(plan).replace(scratch, '/srv')}"


if __name__ == "__main__":
    init_plugin_loader([str(ROOT / ".collections")])  # examples use the collection's lookups
    recorded = {name: record(source) for name, source in sources().items()}
    for old in FOLDER.glob("*.txt"):
        old.unlink()
    for name, text in recorded.items():
        (FOLDER / name).write_text(text)
