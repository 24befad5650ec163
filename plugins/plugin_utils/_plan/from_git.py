# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a cluster gets that deploys a git repository by itself: the job, and what machines need to run it."""

from __future__ import annotations

import dataclasses
import json
import re
import typing as t

from ...module_utils._common import protocol
from ...module_utils._common.layout import USR
from ...module_utils._common.unit.records import FILES
from .. import _package  # noqa: F401  # pylint: disable=unused-import

# isort: split
from ....src.flotilla.compose.install import is_current
from ....src.flotilla.deploy.git_compose import JobVariables
from ....src.flotilla.plan.render import command_line as _command_line
from ....src.flotilla.plan.render.unit_file import NODE
from ....src.flotilla.spec import keys
from .fleet import installed_version
from .hosts import Cluster, Controller, Host

#: The newest for Python 3.11, which Debian 12 has. What it needs comes from Debian.
ANSIBLE = "2.19.14"
ANSIBLE_REQUIREMENT = (
    f"ansible-core=={ANSIBLE} --hash=sha256:d518d0e96fa75bedfe9b0a96d5b158aa712d092961824c115140c8677b88ff06\n"
)
PACKAGES = ("git", "openssh-client")
ANSIBLE_PACKAGES = (
    *("python3-venv", "python3-jinja2", "python3-packaging", "python3-resolvelib", "python3-yaml"),
    *("python3-cryptography", "python3-netaddr", "python3-requests"),
)
#: What can be deployed: the playbook for each, "" for one of the repository.
PLAYBOOKS = {"compose": "flotilla.cluster.compose", "quadlets": "flotilla.cluster.quadlets", "playbook": ""}
_URL = re.compile(
    r"(?:(?P<scheme>[a-z+]+)://)?(?:(?P<user>[^@/]*)@)?(?P<host>\[[^]]+\]|[^:/]+)(?::(?P<port>\d+)(?=/))?"
)
#: What git-check-ref-format(1) forbids in the name of a branch, which includes all patterns.
_NO_BRANCH = re.compile(r"[\x00-\x20\x7f~^:?*\[\\]|\.\.|@\{|//|(?:^|/)\.|\.lock(?:/|$)|^[-/]|[./]$|^@?$")

UNIT = """\
[Unit]
Description=Deploy {branch} of {repository}
Wants=network-online.target
After=network-online.target docker.service fleet.service
StartLimitIntervalSec=0

[Service]
Type=notify
Environment=PATH={ansible}/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
Environment=ANSIBLE_COLLECTIONS_PATH={collections}
Environment=HOME=/root
ExecStart={command}
ExecReload=/bin/true
Restart=always
RestartSec=10
TimeoutStartSec=infinity
TimeoutStopSec=10
PrivateTmp=yes
# The checkout goes with the job. In its private /var/tmp, systemd could not give it to the unit that reads it.
CacheDirectory={job}
CacheDirectoryMode=0700
ExecStopPost=find /var/cache/{job} -mindepth 1 -delete
RuntimeDirectory={job}
RuntimeDirectoryMode=0700

[X-Fleet]
MachineMetadata=deploys=git
OnPartition=stop
"""


@dataclasses.dataclass(frozen=True)
class FromGitPlan:
    """Decisions about one host.

    :ivar job: name of the unit without its type, and of the group of its files
    :ivar packages: those that a machine needs
    :ivar service: files of a machine, as ``flotilla.cluster.host_service`` takes them; {} if the job needs none
    :ivar ansible: folder of the virtual environment with Ansible; "" if the job needs none
    :ivar settings: the file of the job, as ``flotilla.cluster.fleet_file`` takes it
    :ivar unit: the unit's text, with the word ``SETTINGS`` for the path of that file
    """

    problems: list[str]
    job: str = ""
    packages: list[str] = dataclasses.field(default_factory=list)
    service: dict[str, t.Any] = dataclasses.field(default_factory=dict)
    ansible: str = ""
    settings: dict[str, t.Any] = dataclasses.field(default_factory=dict)
    unit: str = ""


def name_of(repository: str) -> str:
    """What docker compose would call a project in a clone."""
    folder = re.split(r"[/:]", repository.rstrip("/"))[-1].removesuffix(".git").lower()
    return re.sub(r"[^a-z0-9_-]", "", folder).lstrip("_-")


def _ssh_host(repository: str) -> str:
    """The host as ``known_hosts`` has it, "" when git takes another way than ssh."""
    match = _URL.match(repository)
    if not match or match["scheme"] not in ("ssh", "git+ssh", None) or repository.startswith("/"):
        return ""
    port = match["port"] or "22"
    return match["host"].strip("[]") if port == "22" else f"[{match['host'].strip('[]')}]:{port}"


def _problems(
    repository: str, name: str, wanted: t.Sequence[str], secrets: t.Mapping[str, str], host_keys: str
) -> t.Iterator[str]:
    host = _ssh_host(repository)
    if len(wanted) != 1:
        yield f"give one of {', '.join(PLAYBOOKS)}, as a path in the repository; there are {len(wanted)}"
    if not name:
        yield f"{repository} does not name the application: set service_application"
    if re.search(r"\s", repository) or repository.startswith("-"):
        yield f'repository is "{repository}": give a URL that git clone takes'
    elif re.match(r"[a-z+]+://[^/@]*:[^/@]*@", repository):
        yield "repository has a password in it, visible to anyone who can read units: give it in git_token"
    elif re.match(r"https?://[^/@]*@", repository) and not secrets["token"]:
        yield "repository has a user name without git_token: take it out, and if it is a token, give it in git_token"
    if host and not secrets["key"]:
        yield f"{host} is reached by ssh: give the path of a deploy key that may read the repository in git_key"
    if host and not host_keys:
        yield f"the host key of {host} is not known: log in once to accept it, or name its file in git_known_hosts"


def _commit_problems(branch: str, signed: bool, signers: str, rollback: str) -> t.Iterator[str]:
    """Yield what is wrong with the variables that choose the commit to deploy."""
    # Anybody who may create branches could create one that is called HEAD or refs/heads/main.
    if _NO_BRANCH.search(branch) or branch == "HEAD" or branch.startswith("refs/"):
        yield f"git_branch is {branch!r}: give the name of one branch, such as main; not HEAD, refs/... or a pattern"
    if signed and not signers.strip():
        yield "the file of git_signers is empty: list the allowed signers in it, or leave git_signers out"
    if rollback and not re.fullmatch(r"[0-9a-f]{7,64}\.\.[0-9a-f]{7,64}", rollback):
        yield f"git_rollback is {rollback!r}: give the commit that runs and the one to deploy, as in 3f665c46..8d5c7e3d"


def _transport_problems(repository: str, secrets: t.Mapping[str, str]) -> t.Iterator[str]:
    """Yield what is unsafe with a transport that neither authenticates the server nor encrypts."""
    plain = re.match(r"(?i)(?:git|http|ftp)://", repository)
    if plain and not secrets["signers"]:
        yield (
            f"repository uses {plain[0]}, which does not authenticate the server: anybody on the network path can have"
            " their own commit deployed; use https:// or ssh, or set git_signers"
        )
    if plain and secrets["token"]:
        yield f"repository uses {plain[0]}, so anybody on the network path can read git_token; use https://"


def _compose_package(host: Host, version: str) -> list[str]:
    """Return the package with docker compose that a machine lacks. Where there is none, the job downloads it."""
    if is_current(version) or host.layout.has_bundle or not host.takes_packages:
        return []
    return ["docker-compose-plugin"] if "docker-ce" in host.packages else host.called("docker-compose-v2")


def _job_problems(host: Host, kinds: t.Sequence[str], variables: t.Mapping[str, t.Any]) -> list[str]:
    """Return what the job would refuse, before it replaces one that works."""
    installed, errors = installed_version(host), list[str]()
    if installed and (problem := protocol.judge_client(protocol.OURS, installed)):
        return [problem]
    if kinds == ["compose"]:
        keys.read(JobVariables, {**variables, "compose": "compose.yaml", "service_application": "any"}, errors)
    return [f"git_variables: {error}" for error in errors]


def plan_from_git(
    host: Host,
    cluster: Cluster,
    controller: Controller,
    repository: str,
    branch: str,
    interval: float,
    paths: t.Mapping[str, str],
    variables: t.Mapping[str, t.Any],
    secrets: t.Mapping[str, str],
    known_hosts: str,
    name: str = "",
    docker_compose: str = "",
    state: str = "present",
    signed: bool = False,
    rollback: str = "",
    role: str = "",
) -> FromGitPlan:
    """Decide about one machine.

    :arg paths: what to deploy, by the keys of ``PLAYBOOKS``; "" where that is not it
    :arg variables: for the playbook
    :arg secrets: texts of ``token``, ``key``, ``authority``, ``signers`` and ``vault``, "" for none
    :arg known_hosts: path of a file on the controller
    :arg name: of the deployment, "" for that of the repository
    :arg docker_compose: its version on the machine, "" without it
    :arg signed: whether a file of signers was named, even an empty one
    :arg rollback: ``FROM..TO``, two commits: allows that one step out of the signed history
    :arg role: of whoever can push, deploy or admin; "" for the lowest that will do
    """
    name = name or name_of(repository)
    wanted = [kind for kind in PLAYBOOKS if paths.get(kind)]
    ssh = _ssh_host(repository)
    host_keys = controller.host_keys(ssh, known_hosts) if ssh else ""
    problems = list(_problems(repository, name, wanted, secrets, host_keys))
    problems += _commit_problems(branch, signed, secrets["signers"], rollback)
    package = _compose_package(host, docker_compose) if wanted == ["compose"] else []
    if state == "present":
        problems += [*_transport_problems(repository, secrets), *_job_problems(host, wanted, variables)]
    if state not in ("present", "absent"):
        problems.append(f"git_state is '{state}': give present or absent")
    if role not in ("", "admin", *["deploy"] * (wanted == ["compose"])):
        problems.append(f"git_role is '{role}': give admin, or for a compose file deploy")
    if problems:
        return FromGitPlan(problems)
    kind, job = wanted[0], f"deploy-{name}"
    playbook = PLAYBOOKS[kind] or paths[kind]
    own = {} if kind == "playbook" else {kind: paths[kind], "service_application": name}
    match = _URL.match(repository)
    user, token = (match and match["user"]) or "git", secrets["token"]
    login = f"username={user}\npassword={token}" if token else ""
    texts = {**secrets, "token": "", "known_hosts": host_keys, "login": login}
    settings = {
        "files": {key: f"{text.rstrip()}\n" for key, text in texts.items() if text},
        # A failed play makes the job roll back, which brings no lost machine back.
        "variables": {"service_allow_downtime": True, **own, **variables, **({"git_role": role} if role else {})},
        "version": protocol.OURS.text,
        **({"rollback": rollback} if rollback else {}),
    }
    words = [NODE, "from-git", f"--branch={branch}", f"--interval={interval:g}", repository, playbook]
    command = _command_line.command([word.replace("%", "%%") for word in words])
    # only Ansible reads what Ansible Vault has encrypted
    with_ansible = kind == "playbook" or (kind == "quadlets" and bool(secrets["vault"]))
    root, needs_venv = host.layout.library, with_ansible and not host.layout.has_bundle
    ansible = f"{root}/ansible/{ANSIBLE}"
    return FromGitPlan(
        [],
        job,
        [*PACKAGES, *package, *(ANSIBLE_PACKAGES if needs_venv else ())],
        {}
        if not with_ansible
        else {
            # it brings files of a service; this one is run by fleet, under its own name
            "name": "flotilla-deploy.service",
            "state": "stopped",
            "enabled": False,
            "files": [{"path": f"{ansible}.txt", "content": ANSIBLE_REQUIREMENT}],
            "trees": [{"root": f"{root}/collection", "packed": controller.program("collection"), "restart": False}],
            "links": [
                {
                    "path": f"{root}/collections/ansible_collections/flotilla/cluster",
                    "target": f"{root}/collection/current",
                }
            ],
        },
        ansible if needs_venv else "",
        {"name": f"{job}/settings", "content": json.dumps(settings, sort_keys=True), "mode": "0400"},
        UNIT.format(
            branch=branch.replace("%", "%%"),
            repository=repository.replace("%", "%%"),
            ansible=f"{USR.library}/ansible/{ANSIBLE}",
            collections=f"{USR.library}/collections",
            command=f"{command} SETTINGS {FILES}/{job}-state/",
            job=job,
        ),
    )
