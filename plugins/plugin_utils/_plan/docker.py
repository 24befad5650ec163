# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a machine gets of docker or podman."""

from __future__ import annotations

import dataclasses
import json
import re
import shlex
import typing as t
from urllib.parse import urlsplit

from ansible.module_utils.common.dict_transformations import dict_merge

from ...module_utils._common.layout import REPLICA_DEFAULTS
from ...module_utils._common.unit.records import UNLIMITED_LINES
from . import docker_files, docker_values
from .hosts import Cluster, Controller, Host
from .settings import Docker

SYSTEM = "/etc/systemd/system"
LISTEN = f"{SYSTEM}/docker.socket.d/flotilla-listen.conf"
NFTABLES = f"{SYSTEM}/nftables.service.d/flotilla-docker.conf"
WRITTEN = "# Written by role flotilla.cluster.docker\n"
USER_NAME = re.compile(r"[a-z_][a-z0-9_-]{0,31}")
IMAGE = re.compile(r"[a-z0-9]+([._/-]+[a-z0-9]+)*(:[A-Za-z0-9_][A-Za-z0-9_.-]{0,127})?")

File = dict[str, t.Any]

#: BuildKit in docker's own repository. Its versions are not those of docker.
_BUILDX = "docker-buildx-plugin"


@dataclasses.dataclass(frozen=True)
class Repository:
    """Packages that come from docker's own repository.

    :ivar due: packages that the host lacks or has in another version
    :ivar service: files that make the repository, its key and what may come from it known to apt
    """

    suite: str
    packages: list[str]
    due: list[str]
    service: dict[str, t.Any]


@dataclasses.dataclass(frozen=True)
class DockerPlan:
    """Decisions about one machine.

    :ivar repository: None when the packages are the distribution's
    :ivar rules_check: how ``flotilla.cluster.host_service`` sees that nobody has removed docker's rules from iptables,
        None where it has none
    :ivar services: that of the repository and docker itself, as host_service takes them
    """

    problems: list[str]
    packages: list[str]
    repository: Repository | None
    rules_check: dict[str, t.Any] | None
    services: list[dict[str, t.Any]]


class Machine:
    """What is asked of one machine, and what it has."""

    def __init__(self, host: Host, cluster: Cluster, controller: Controller) -> None:
        self.name = host.name
        self.host = host
        self.library = host.layout.library
        self.cluster = cluster
        self.controller = controller
        self.asked = asked = Docker.of(host.values)
        self.podman = asked.engine == "podman"
        #: The docker that the machine has, {} where another one would be configured.
        self.present = {} if self.podman or asked.rootless_user else host.facts.get("docker") or {}
        #: Whether the engine is a part of the system's image, and no package.
        self.is_built_in = host.layout.has_bundle and not host.takes_packages
        self.in_use = bool(self.present.get("in_use"))
        self.folder = host.values["pki_host_directory"]
        self.fingerprint = "".join(asked.repository_fingerprint.split()).upper()
        self.wanted = self._wanted()
        self.daemon = docker_files.settings(self._with_tls(), self._defaults(), self.present)

    @property
    def engine_package(self) -> str:
        """The package of the engine that is asked for. Docker's own may have come from anywhere."""
        if self.podman:
            return "podman-docker"
        return "docker-ce" if self.asked.repository_url or "docker-ce" in self.host.packages else "docker.io"

    # --- daemon.json ------------------------------------------------------------------------------------------------

    def _defaults(self) -> dict[str, t.Any]:
        """Containers live on while docker restarts, logs cannot fill the disk, processes in containers cannot gain
        privileges, and containers reach each other only through the ports they publish."""
        return {
            "icc": False,
            "iptables": True,
            "live-restore": True,
            "log-driver": "json-file",
            "log-opts": {"max-file": str(self.asked.log_max_files), "max-size": self.asked.log_max_size},
            "no-new-privileges": True,
        }

    def _wanted(self) -> dict[str, t.Any]:
        """What is asked for: variables, then docker_daemon, which wins."""
        asked = self.asked
        variables = {
            "bip": asked.bridge_address,
            "default-address-pools": asked.address_pools,
            "registry-mirrors": asked.registry_mirrors,
        }
        given = {key: value for key, value in variables.items() if value}
        return dict(dict_merge(given, asked.daemon))

    @property
    def tls(self) -> dict[str, t.Any]:
        return {
            "tlsverify": True,
            "tlscacert": f"{self.folder}/docker-ca.crt",
            "tlscert": f"{self.folder}/docker-server.crt",
            "tlskey": f"{self.folder}/docker-server.key",
        }

    @property
    def tls_files(self) -> list[str]:
        return [value for value in self.tls.values() if isinstance(value, str)] if self.asked.listen else []

    def _with_tls(self) -> dict[str, t.Any]:
        rootless = {"live-restore": False} if self.asked.rootless_user else {}
        return {**self.wanted, **(self.tls if self.asked.listen else {}), **rootless}

    # --- problems ---------------------------------------------------------------------------------------------------

    def problems(self, repository: Repository | None) -> t.Iterator[str]:
        """All that is wrong with the settings, each in one sentence."""
        asked = self.asked
        if asked.ready_timeout < 1:
            yield f"docker_ready_timeout is {asked.ready_timeout}; give at least 1 second"
        if not IMAGE.fullmatch(asked.probe_image):
            yield (
                f'docker_probe_image is "{asked.probe_image}", which is not an image name such as flotilla/busybox:1'
            )
        networks = {
            name: self.cluster.hosts[name].facts["networks"]
            for name in self.cluster.playing
            if "networks" in self.cluster.hosts[name].facts
        }
        yield from docker_values.network_problems(self.wanted, networks, self.present.get("settings") or {})
        yield from docker_values.registry_problems(asked.registries)
        yield from docker_values.mirror_problems(self.wanted)
        if not re.match(r"^[0-9]+[kmg]?$", asked.log_max_size, re.IGNORECASE):
            yield f'docker_log_max_size is "{asked.log_max_size}": give a number of bytes, such as 10m'
        if asked.log_max_files < 1:
            yield f"docker_log_max_files is {asked.log_max_files}: give 1 or more"
        yield from docker_values.listen_problems(self.wanted, asked.listen, self.host.facts.get("addresses", ()))
        yield from self._repository_problems(repository)
        yield from self._engine_problems()
        if self.host.packages:
            yield from docker_values.host_problems(self.daemon, self.present, asked.probe_image) if self.present else ()
        if self.is_built_in:
            yield from self._built_in_problems()
        elif self.host.packages:
            yield from docker_values.engine_problems(self.engine_package, self.host.packages)

    def _built_in_problems(self) -> t.Iterator[str]:
        engines, program = self.host.facts["engines"], "podman" if self.podman else "dockerd"
        if program not in engines:
            hint = "set docker_engine to the one that it has" if engines else "use an image that has one"
            yield f"the system has no {program}, and /usr is read-only: {hint}"
        if self.asked.rootless_user or self.asked.repository_url:
            yield "docker_rootless_user and docker_repository_url need packages, and /usr is read-only: unset them"

    def _engine_problems(self) -> t.Iterator[str]:
        """Settings of engines that are mutually exclusive."""
        asked, user = self.asked, self.asked.rootless_user
        if self.podman and asked.listen:
            yield (
                "docker_engine is podman, but docker_listen is set, and podman has no daemon that could listen: unset"
                " one of them"
            )
        if self.podman and asked.repository_url:
            yield (
                "docker_engine is podman, but docker_repository_url is set, from which docker would come: unset one of"
                " them"
            )
        if not user:
            return
        if not USER_NAME.fullmatch(user):
            yield f'docker_rootless_user is "{user}", which is not a user name such as containers'
        if user == "root":
            yield 'docker_rootless_user is root; name another user, or "" for docker running as root'
        if self.podman:
            yield (
                "docker_rootless_user is set, but docker_engine is podman, whose containers belong to the calling"
                " user: unset one of them"
            )
        if asked.listen:
            yield (
                "docker_rootless_user is set, but docker_listen is, too, and that port belongs to the docker of root:"
                " unset one of them"
            )
        if self.wanted.get("live-restore"):
            yield (
                "docker_rootless_user is set, but live-restore is true in docker_daemon: its"
                " containers end with docker; remove that key"
            )

    def _repository_problems(self, repository: Repository | None) -> t.Iterator[str]:
        asked = self.asked
        if not repository:
            if asked.version:
                yield (
                    f"docker_version is {asked.version}, but docker comes from the distribution, which has one version:"
                    " set docker_repository_url"
                )
            return
        if not self.host.has_apt:
            yield "docker_repository_url is for apt, which this system does not use: unset it, and install docker-ce"
        if not re.match(r"^https?://[^/ ]+(/[^ ]*)?$", asked.repository_url):
            yield (
                f"docker_repository_url is {asked.repository_url}: give a URL such as"
                " https://mirror.example/docker/debian"
            )
        # with anything else apt reads none of the host's sources any more
        if not re.fullmatch(r"[0-9A-F]{40}", self.fingerprint):
            yield (
                f'docker_repository_fingerprint is "{asked.repository_fingerprint}": give all 40 hexadecimal digits of'
                " the fingerprint"
            )
        if "-----BEGIN PGP PUBLIC KEY BLOCK-----" not in self.controller.text(asked.repository_key):
            yield (
                f'docker_repository_key is "{asked.repository_key}", which holds no ASCII-armored key: give the path of'
                " the key that signs the repository"
            )

    # --- packages ---------------------------------------------------------------------------------------------------

    def packages(self) -> list[str]:
        """Packages of the distribution."""
        asked = self.asked
        if asked.packages is not None:
            return asked.packages
        if self.is_built_in:
            return []
        if self.podman:
            # Of these podman only recommends those for its rules, for names in networks, and for pods.
            names = ["podman", "podman-docker", "iptables", "nftables", "catatonit", "aardvark-dns"]
        elif self.engine_package == "docker-ce":
            names = ["iptables"]
        else:
            names = ["docker.io", "iptables"]
        if asked.rootless_user:
            # docker-ce-rootless-extras has a rootlesskit of its own
            names += ["dbus-user-session", "slirp4netns", "uidmap", *([] if asked.repository_url else ["rootlesskit"])]
        # the one that initramfs-tools brings does as well, and would be removed for the other
        return [*names, *(["busybox-static"] if asked.probe and "busybox" not in self.host.packages else [])]

    def repository(self) -> Repository | None:
        """Docker's own repository. Of what it has beside the packages that are asked for nothing is ever installed."""
        asked = self.asked
        if not asked.repository_url:
            return None
        names = asked.repository_packages
        if names is None:
            names = ["docker-ce", "docker-ce-cli", "containerd.io", _BUILDX]
            names += ["docker-ce-rootless-extras"] if asked.rootless_user else []
        versions = {name: "" if name == _BUILDX else asked.version for name in names if name != "containerd.io"}
        versions |= {"containerd.io": asked.containerd_version} if "containerd.io" in names else {}
        codename = self.host.facts.get("os", {}).get("codename", "")
        suite = codename if asked.repository_suite is None else asked.repository_suite
        due = docker_values.packages_due(versions, self.host.packages)
        return Repository(suite, names, due, self._repository_service(suite, versions))

    def _repository_service(self, suite: str, versions: t.Mapping[str, str]) -> dict[str, t.Any]:
        """Files without a unit, which are needed before there is a docker.service."""
        values = {
            **self.host.values,
            "suite": suite,
            "fingerprint": self.fingerprint,
            "origin": urlsplit(self.asked.repository_url).hostname,
            "pins": {name: re.escape(re.sub("^[0-9]+:", "", version)) for name, version in versions.items()},
        }
        key, source = self.controller.text(self.asked.repository_key), self._render("docker.sources.j2", values)
        check = self._render("docker-repository.sh.j2", {"key": shlex.quote(key), "source": shlex.quote(source)})
        files = [
            # It holds key and source, so it runs whenever one of them changes, and before apt has either.
            {"path": f"{self.library}/docker-repository", "content": check, "validate": "sh %s"},
            {"path": "/etc/apt/keyrings/flotilla-docker.asc", "content": key},
            {"path": "/etc/apt/preferences.d/flotilla-docker", "content": self._render("preferences.j2", values)},
            {"path": "/etc/apt/sources.list.d/flotilla-docker.sources", "content": source},
        ]
        return {"name": "flotilla-docker-repository.service", "state": "stopped", "enabled": False, "files": files}

    # --- files --------------------------------------------------------------------------------------------------------

    def _render(self, template: str, values: t.Mapping[str, t.Any] | None = None) -> str:
        return self.controller.render("docker", template, {**(values or self.host.values), "layout": self.host.layout})

    def _script(self, name: str, **more: t.Any) -> File:
        """A program of the role on the machine. No change of one restarts docker."""
        return {
            "path": f"{self.library}/{name}",
            "content": self.host.layout.script(self._render(f"{name}.sh")),
            "mode": "0755",
            "restart": False,
            **more,
        }

    def _daemon_file(self) -> File:
        """dockerd judges a configuration before it is switched; what TLS needs has to be there by then."""
        in_use = ["--in-use"] if self.in_use and self.asked.restart == "auto" else []
        return {
            "path": "/etc/docker/daemon.json",
            "content": json.dumps(self.daemon, indent=2, sort_keys=True) + "\n",
            "merge": True,
            "validate": " ".join([f"{self.library}/docker-validate", *in_use, "%s", *self.tls_files]),
        }

    def _in_use_file(self) -> File:
        text = (
            "Docker had containers or a swarm before role flotilla.cluster.docker came, which leaves its settings as"
            " they are.\nRemove this file to have the role's defaults.\n"
        )
        return {"path": "/var/lib/flotilla/docker-in-use", "content": text, "restart": False}

    def _replicas_file(self) -> File:
        """Tell the supervisor which of the role's own defaults to lift, as docker has to restart to lose one."""
        is_ours = self.daemon.get("no-new-privileges") and "no-new-privileges" not in self.wanted
        settings = {"security_opt": ["no-new-privileges=false"] if is_ours else []}
        return {"path": REPLICA_DEFAULTS, "content": json.dumps(settings) + "\n", "restart": False}

    def _listen_file(self) -> File:
        """The port belongs to systemd, so dockerd never opens one that its configuration does not guard."""
        # it is opened at boot before the network has its address
        return {"path": LISTEN, "content": f"{WRITTEN}[Socket]\nListenStream={self.asked.listen}\nFreeBind=yes\n"}

    def _live_restore_files(self) -> list[File]:
        # "-": docker has to stop even if this script fails
        drop_in = f"{WRITTEN}[Service]\nExecStop=-{self.library}/docker-live-restore\n"
        return [
            self._script("docker-live-restore"),
            {"path": f"{SYSTEM}/docker.service.d/flotilla-live-restore.conf", "content": drop_in, "restart": False},
        ]

    def _nftables_files(self) -> list[File]:
        """Debian's nftables.conf begins with "flush ruleset"."""
        program = f"{self.library}/docker-rules"
        # "-": the firewall has to load even if this script fails
        drop_in = f"{WRITTEN}[Service]\nExecStartPost=-{program}\nExecReload=-{program}\n"
        return [
            {"path": program, "content": self.host.layout.script(RESTORE_RULES), "mode": "0755", "restart": False},
            {"path": NFTABLES, "content": drop_in, "restart": False},
        ]

    def _rootless_files(self) -> list[File]:
        """Without root's powers: docker.service has the user's own systemd run it, and the socket stays where it is."""
        script = self._script("docker-rootless")
        del script["restart"]
        return [
            {**script, "validate": f"{self.library}/docker-rootless check {self.asked.rootless_user} %s"},
            {"path": f"{SYSTEM}/docker.service", "content": self._render("rootless-system.service.j2")},
            {"path": "/etc/systemd/user/flotilla-docker.service", "content": self._render("rootless-user.service.j2")},
            # what limits of containers need
            {
                "path": f"{SYSTEM}/user@.service.d/flotilla-docker.conf",
                "content": f"{WRITTEN}[Service]\nDelegate=cpu cpuset io memory pids\n",
            },
        ]

    def _engine_files(self) -> list[File]:
        return [
            *([self._in_use_file()] if self.in_use else []),
            self._script("docker-validate"),
            self._daemon_file(),
            self._replicas_file(),
            *(self._rootless_files() if self.asked.rootless_user else self._live_restore_files()),
            *([self._listen_file()] if self.asked.listen else []),
        ]

    def _podman_files(self) -> list[File]:
        """Docker's command, and a docker.service for units that are ordered after it."""
        settings = dict_merge({"containers": {"log_driver": "journald"}, "engine": {}}, self.asked.podman_settings)
        mirrors = [
            {"location": re.sub("/$", "", re.sub("^https?://", "", mirror)), "insecure": mirror.startswith("http://")}
            for mirror in self.asked.registry_mirrors
        ]
        files = [
            {"path": f"{SYSTEM}/docker.service", "content": self._render("podman.service")},
            {
                "path": "/etc/containers/containers.conf",
                "content": self._render("containers.conf.j2", {**self.host.values, "tables": settings}),
            },
            {
                "path": "/etc/containers/registries.conf.d/flotilla.conf",
                "content": self._render("registries.conf.j2", {**self.host.values, "mirrors": mirrors}),
            },
            # docker's command says nothing of what it is
            {"path": "/etc/containers/nodocker", "content": ""},
        ]
        if self.is_built_in:  # what the package podman-docker has
            command = '#!/bin/sh\nexec podman "$@"\n'
            files.append({"path": f"{self.host.layout.commands}/docker", "content": command, "mode": "0755"})
            # only with RemoveOnStop does the link replace the socket that docker has left
            link = f"{WRITTEN}[Socket]\nSymlinks=/run/docker.sock\nRemoveOnStop=yes\n"
            files.append({"path": f"{SYSTEM}/podman.socket.d/flotilla.conf", "content": link})
        if self.asked.podman_storage:
            path = "/etc/containers/storage.conf"
            files.append({"path": path, "content": self._render("storage.conf.j2")})
        return files

    def _container_files(self) -> list[File]:
        """Return what replicas need of the engine's unit, and the script that removes their old images."""
        drop_in = (
            f"{WRITTEN}[Unit]\n# However often it dies, it is needed.\nStartLimitIntervalSec=0\n\n[Service]\n"
            # It writes the output of all replicas to the journal. systemd 252 takes an interval of 0 for "not set".
            f"LogRateLimitBurst={UNLIMITED_LINES}\n"
        )
        return [
            self._script("docker-images"),
            {"path": f"{SYSTEM}/docker.service.d/flotilla-replicas.conf", "content": drop_in, "restart": False},
        ]

    # --- the service --------------------------------------------------------------------------------------------------

    def rules_check(self) -> dict[str, t.Any] | None:
        """Whoever flushes all rules takes away docker's, too, which only its start brings back: until then nothing that
        publishes a port can start. Without its bridge it has none."""
        settings = {**(self.present.get("settings") or {}), **self.daemon}
        backend = settings.get("firewall-backend") or "iptables"
        if (
            self.podman
            or self.asked.rootless_user
            or self.in_use
            or not settings.get("iptables", True)
            or backend != "iptables"
        ):
            return None
        return {"type": "command", "argv": ["sh", "-c", RULES], "restart": True}

    def service(self, repository: Repository | None) -> dict[str, t.Any]:
        asked = self.asked
        sums = [name for name in repository.packages if not name.endswith(("-cli", "-plugin"))] if repository else []
        rules = self.rules_check()
        probe = {
            "type": "command",
            "argv": [f"{self.library}/docker-probe", asked.probe_image],
            "contains": f"{asked.probe_image} has run",
        }
        ping = {"type": "http", "unix_socket": "/run/docker.sock", "path": "/_ping", "contains": "OK"}
        registries = docker_files.registry_files(asked.registries, asked.client_config)
        masked = {"path": f"{SYSTEM}/docker.socket", "target": "/dev/null"}
        return {
            "name": "docker.service",
            "sockets": [] if asked.rootless_user else ["podman.socket" if self.podman else "docker.socket"],
            "links": [masked] if asked.rootless_user or (self.podman and self.is_built_in) else [],
            "files": [
                *(self._podman_files() if self.podman else self._engine_files()),
                *self._container_files(),
                *(self._nftables_files() if rules else []),
                *([self._script("docker-probe")] if asked.probe else []),
                *registries,
            ],
            "absent": [*([] if asked.listen or self.podman else [LISTEN]), *([] if rules else [NFTABLES])],
            # Not every package restarts docker when it is replaced: its list of sums is another one then.
            "reads": [*self.tls_files, *(f"/var/lib/dpkg/info/{name}.md5sums" for name in sums)],
            "restart": asked.restart,
            "ready": [*([] if self.podman else [ping]), *([rules] if rules else []), *([probe] if asked.probe else [])],
            "ready_timeout": asked.ready_timeout,
        }


RULES = """\
[ -e /sys/class/net/docker0 ] || exit 0
for chain in 'nat PREROUTING' 'filter FORWARD'; do
    iptables --wait --table ${chain% *} --list-rules ${chain#* } | grep --quiet DOCKER && continue
    echo "somebody has removed the rules of docker from iptables ($chain)"
    exit 1
done
"""
RESTORE_RULES = f"""\
#!/bin/sh
# Restarts a docker that has lost its rules, if its containers outlive that. Written by role flotilla.cluster.docker.
(
{RULES}) && exit 0
systemctl is-active --quiet docker.service || exit 0
[ "$(timeout 10 docker info --format '{{{{.LiveRestoreEnabled}}}}')" = true ] || exit 0
exec systemctl --no-block try-restart docker.service
"""


def plan_docker(host: Host, cluster: Cluster, controller: Controller) -> DockerPlan:
    """Decide about one machine."""
    machine = Machine(host, cluster, controller)
    repository = machine.repository()
    before = [repository.service] if repository else []
    if machine.podman and machine.is_built_in:  # Fedora CoreOS has both engines
        before.append({"name": "docker.socket", "state": "stopped", "enabled": False})
    return DockerPlan(
        problems=list(machine.problems(repository)),
        packages=machine.packages(),
        repository=repository,
        rules_check=machine.rules_check(),
        services=[*before, machine.service(repository)],
    )
