# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files that a deployment stores in the cluster: those of services, backup settings, and certificates."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import field, replace

from ...common.lazy_dataclass import dataclass
from ...common.network import certificate_file
from ...common.unit.records import FILE_MAX
from ...messages.releases import certificates_group
from ...spec.container import map_texts
from ...spec.deployment import Deployment
from ...spec.project_files import Piece, pack
from ...spec.protection import BackupSettings
from ...spec.proxy import Proxy, obtained
from ...spec.secret_uses import fill_location, fill_text
from ...spec.service import File, Service

#: In place of a path, which never begins so: the file with a service's secret variables.
ENVIRONMENT = "-environment"
#: Bytes of a value that docker can read from a file; a line has less than 64 KiB with its name.
LINE_MAX = 65_000
#: Bytes of a service's file. One above ``FILE_MAX`` is stored in parts, and etcd keeps those of ten releases.
JOINED_MAX = 16_000_000
_NAME_MAX = 128


@dataclass(frozen=True)
class ClusterFile:
    """A file as the cluster stores it.

    :ivar name: ``GROUP/NAME``; the cluster adds ``@VERSION`` if it is versioned
    :ivar content: bytes that are not UTF-8 are surrogates in it, as with Python's ``surrogateescape``
    """

    name: str
    content: str = field(repr=False)
    mode: str = "0444"
    versioned: bool = True


def is_line(value: str) -> bool:
    """Whether docker can read the value of a variable from a file."""
    return not re.search("[\\r\\n\\0]", value) and len(value.encode("utf-8", "surrogatepass")) <= LINE_MAX


def container_files(service: Service) -> list[File]:
    """Return the files of a service, and the one from which the supervisor reads its secret variables."""
    text = "".join(f"{key}={value}\n" for key, value in sorted(service.secret_environment.items()))
    return [*service.files, *([File(path=ENVIRONMENT, content=text, mode="0400")] if text else [])]


def file_name(application: str, service: Service, file: File) -> str:
    """Return the name of a file in the cluster, which says whose it is and where containers see it."""
    name = f"{service.name}{re.sub('[^A-Za-z0-9_.-]', '.', file.path)}"
    if len(name) > _NAME_MAX:
        name = f"{name[: _NAME_MAX - 13]}.{hashlib.sha256(file.path.encode()).hexdigest()[:12]}"
    return f"{application}/{name}"


def parts_of(application: str, service: Service, file: File) -> list[ClusterFile]:
    """Return the files of the cluster that hold a file of a container: one, or several if it is large."""
    # a quarter of the limit in characters is within it in bytes, so most files need not be encoded
    data = file.content.encode("utf-8", "surrogateescape") if len(file.content) > FILE_MAX // 4 else b""
    if len(data) <= FILE_MAX or file.path == ENVIRONMENT:
        return [ClusterFile(file_name(application, service, file), file.content, file.mode)]
    return [
        ClusterFile(
            file_name(application, service, replace(file, path=f"{file.path}/part-{start // FILE_MAX + 1}")),
            data[start : start + FILE_MAX].decode("utf-8", "surrogateescape"),
            file.mode,
        )
        for start in range(0, len(data), FILE_MAX)
    ]


def name_piece(application: str, tree: str, piece: str) -> str:
    """Return the name of the file with a piece of a tree's archive, without its version."""
    return f"{application}/Tree.{tree}.{piece}"


def list_pieces(deployment: Deployment) -> dict[str, Piece]:
    """Return a deployment's ``pieces`` by the names of their files."""
    trees = deployment.pieces.items()
    return {name_piece(deployment.name, tree, piece.name): piece for tree, pieces in trees for piece in pieces}


def pack_tree(deployment: Deployment, tree: str) -> list[ClusterFile]:
    """Return the files of the cluster that hold one of a deployment's ``trees``."""
    return [
        ClusterFile(name_piece(deployment.name, tree, name), data.decode("utf-8", "surrogateescape"), "0400")
        for name, data in pack(deployment.trees[tree])
    ]


def name_backup_file(application: str) -> str:
    """Return the name of the file of :func:`build_backup_file`, without its version. No service has a capital."""
    return f"{application}/Backup"


def name_template_file(application: str, user: str) -> str:
    """Return the name of the file with the template of a user of secrets, without its version."""
    return f"{application}/Template.{user}"


def user_of_template(name: str) -> str:
    """Return whose template a file is, or "" if it is none."""
    return name.partition("/Template.")[2].partition("@")[0]


def fill_backup_file(text: str, values: Mapping[str, str]) -> str:
    """Return the content of :func:`build_backup_file` with the values of its secrets. Raises KeyError, ValueError."""
    content = json.loads(text)
    filled = map_texts(content, lambda one: fill_text(one, values))
    return json.dumps({**filled, "location": fill_location(content["location"], values)}, sort_keys=True)


def build_backup_file(application: str, backup: BackupSettings) -> ClusterFile:
    """Return the file with an application's repository and its password."""
    variables = {**{key: str(value) for key, value in backup.environment.items()}, "RESTIC_PASSWORD": backup.password}
    content = {"location": backup.locate_repository(application), "environment": variables}
    if backup.ssh_key:
        content["login"] = {"ssh_key": backup.ssh_key, "host_key": backup.host_key}
    return ClusterFile(name_backup_file(application), json.dumps(content, sort_keys=True), "0400")


def read_backup_file(application: str, text: str) -> BackupSettings:
    """Return the repository and the variables in the content of :func:`build_backup_file`.

    Raises KeyError, TypeError and ValueError for any other text.
    """
    content = json.loads(text)
    variables, location = dict(content["environment"]), str(content["location"])
    login = dict(content.get("login", {}))
    settings = BackupSettings(
        target=location.removesuffix(f"/{application}"),
        password=variables.pop("RESTIC_PASSWORD"),
        environment=variables,
        ssh_key=str(login.get("ssh_key", "")),
        host_key=str(login.get("host_key", "")),
    )
    if json.loads(build_backup_file(application, settings).content) != content:
        raise ValueError(f"these are no backup settings of {application}")
    return settings


def proxy_files(application: str, proxy: Proxy) -> dict[str, ClusterFile]:
    """Return the files with the secrets of a proxy's units, by what they are for."""
    contents: dict[str, Mapping[str, object]] = {}
    if proxy.acme.dns_environment and obtained(proxy):
        contents["acme"] = {name: str(value) for name, value in proxy.acme.dns_environment.items()}
    if (floating := proxy.floating) and floating.command:
        environment = {name: str(value) for name, value in floating.environment.items()}
        contents["floating"] = {"command": floating.command, "environment": environment}
    return {
        kind: ClusterFile(f"{application}/{proxy.name}-{kind}", json.dumps(content, sort_keys=True), "0400")
        for kind, content in contents.items()
    }


def certificate_name(application: str, host: str) -> str:
    """Return the name of the file with a host's certificate and key."""
    return f"{certificates_group(application)}/{certificate_file(host)}"


def files_of(deployment: Deployment) -> list[ClusterFile]:
    """Return a deployment's files but its pieces. Certificates have no versions: proxies serve a new one at once."""
    name, services = deployment.name, deployment.services
    files = [build_backup_file(name, deployment.backup)] if deployment.backup else []
    files += [
        part for service in services for file in container_files(service) for part in parts_of(name, service, file)
    ]
    files += [part for tree in deployment.trees for part in pack_tree(deployment, tree)]
    files += [file for proxy in deployment.proxies for file in proxy_files(name, proxy).values()]
    entries = (entry for proxy in deployment.proxies for entry in proxy.listen)
    for host, tls in {entry.host: entry.tls for entry in entries if isinstance(entry.tls, Mapping)}.items():
        # by its first line "node acme" knows that it is not from the authority
        content = f"# from role service\n{str(tls['certificate']).rstrip()}\n{str(tls['key']).strip()}\n"
        files.append(ClusterFile(certificate_name(name, host), content, "0400", versioned=False))
    return files
