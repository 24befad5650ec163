# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deploys the compose files of a commit with no more than the rights of its application's deployer.

docker compose reads whatever path a file names. So the job has a unit of its own do that, which sees the checkout and
the machine's programs and nothing else, and which asks fleetd to treat it as that deployer.
"""

from __future__ import annotations

import json
import os
import site
import sys
from collections.abc import Mapping
from contextlib import closing, redirect_stdout
from pathlib import Path
from typing import Any

from ..client.applications import Cluster
from ..client.session import Session, out, tell
from ..common import protocol
from ..common.layout import installed
from ..compose.install import ComposeError, find_compose
from ..messages.errors import CtlError, ForbiddenError, VersionError
from ..runtime.socket_run import run_on_socket
from .build import stream_build
from .errors import ReleaseFailedError

#: The errors that leave a commit due, by their names in the unit's answer.
_RETRIED: Mapping[str, type[CtlError]] = {"version": VersionError, "forbidden": ForbiddenError}
_SOCKET, _PROGRAMS = "/run/fleet.sock", "/run/programs"
_VISIBLE = (
    *("/usr", "/bin", "/sbin", "/lib", "/lib64", "/opt/flotilla", "/etc/alternatives", "/etc/ld.so.cache"),
    *("/etc/hosts", "/etc/resolv.conf", "/etc/ssl/certs", "/etc/localtime"),
)


def build_sandbox_command(job: str, root: Path, checkout: Path, compose: str) -> list[str]:
    """Return the command that runs ``node deploy-commit`` for as long as a job's unit runs. Pure.

    :param root: an empty folder, which becomes the unit's ``/``
    :param compose: the path of docker compose
    """
    binds = (*(f"-{one}" for one in _VISIBLE), _SOCKET, str(checkout), f"{compose}:{_PROGRAMS}/docker-compose")
    properties = (
        *(f"BindsTo={job}", "DynamicUser=yes", "SupplementaryGroups=fleet"),
        # With DynamicUser, systemd ignores TemporaryFileSystem=/ and shows the machine's files.
        f"RootDirectory={root}",
        *("MountAPIVFS=yes", "ProtectProc=invisible", "PrivateDevices=yes", "IPAddressDeny=link-local"),
        f"BindReadOnlyPaths={' '.join(binds)}",
        f"Environment=HOME=/tmp PATH={_PROGRAMS}:{installed().search_path()}",
    )
    words = ["systemd-run", "--quiet", "--collect", "--pipe", *(f"--property={one}" for one in properties)]
    return [*words, installed().node, "deploy-commit", f"--endpoint=unix://{_SOCKET}"]


def _deploy(session: Session, variables: Mapping[str, Any], folder: Path, commit: str) -> str:
    site.main()  # node starts without the distribution's libraries, and compose files need PyYAML
    from .git_compose import deploy_compose

    try:
        deploy_compose(Cluster(session), variables, folder, commit, lambda *build: stream_build(session.client, *build))
    except (VersionError, ForbiddenError):
        raise
    except CtlError as error:
        tell(str(error))
        return error.summary if isinstance(error, ReleaseFailedError) else str(error)
    return ""


def deploy_commit(session: Session, variables: Mapping[str, Any], folder: Path, commit: str) -> str:
    """Deploy a checkout, and return why that has failed, or "". Raises CtlError if it is to be tried again."""
    if variables.get("git_role") == "admin":
        return _deploy(session, variables, folder, commit)
    try:
        (compose,) = find_compose()
    except ComposeError as error:
        return "; ".join(error.args)
    (root := folder.with_name("root")).mkdir(exist_ok=True)
    words = build_sandbox_command(f"{Path(os.environ['RUNTIME_DIRECTORY']).name}.service", root, folder, compose)
    task = json.dumps({"variables": variables, "folder": str(folder), "commit": commit})
    sys.stdout.flush()
    # what it tells goes to the job's own journal
    status, output = run_on_socket(words, task)
    try:
        answer = json.loads(output)
    except ValueError:
        raise CtlError(f"the unit that reads the compose files has ended with {status}: see the journal") from None
    if answer["kind"]:
        raise _RETRIED[answer["kind"]](answer["problem"])
    return str(answer["problem"])


def deploy_from_input(given: Session, _arguments: list[str]) -> int:
    """``node deploy-commit``: the part of :func:`deploy_commit` in its unit. It prints the result as JSON."""
    task, kind = json.load(sys.stdin), ""
    headers = {protocol.GIT_JOB_HEADER: task["variables"]["service_application"]}
    with closing(Session(given.options, headers=headers)) as session, redirect_stdout(sys.stderr):
        try:
            problem = _deploy(session, task["variables"], Path(task["folder"]), task["commit"])
        except (VersionError, ForbiddenError) as error:
            kind, problem = next(name for name, one in _RETRIED.items() if isinstance(error, one)), str(error)
    out(json.dumps({"kind": kind, "problem": problem[:10_000]}))
    return 0
