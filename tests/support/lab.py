# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Local hosts for tests: making and removing them, running playbooks and commands on them, cutting their power.

For example::

    with Lab(tmp_path, "mine", "my-", 1, packages="installed") as lab:
        lab.play("site.yml")
        assert lab.addresses[0] in lab.fleetctl("list-machines")
"""

import contextlib
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Self

from ansible_collections.flotilla.cluster.extensions.fixtures import get
from ansible_collections.flotilla.cluster.plugins.plugin_utils._molecule.scenario import Scenario
from ansible_collections.flotilla.cluster.plugins.plugin_utils._molecule.steps import AS_CORE
from localhosts import cluster as clusters
from localhosts import guest
from localhosts.plan import Cluster
from localhosts.system import Progress

from flotilla.cli.fleetctl.commands import GLOBAL_FLAGS
from flotilla.client.flags import Options
from flotilla.client.session import Session
from flotilla.common.unit.records import Machine
from support import etcd_builds, processor
from support.commands import ANSIBLE_PLAYBOOK, ROOT
from support.wait import wait

OUTPUT = ROOT / "tests/output"
BUNDLES = ROOT / "dist"
"""What ``make bundle`` has built."""
PROGRAMS = Path(sys.executable).parent
"""The folder of ansible-playbook and the other programs of .venv."""
PLAY_SECONDS = 900
BOOT_SECONDS = 60.0
SCENARIO_PASSPHRASE = "not a secret"
"""pki_ca_passphrase of the Molecule scenarios that set one."""
# A forked child of a killed controller may hold a module for a moment.
SETTLES = 3
_AS_AT_LOGIN = "for f in /etc/profile.d/flotilla-path.sh; do test ! -e $f || . $f; done; "
DISTRIBUTION_ETCD = {"etcd_source": "distribution"}
"""The variables of a Lab whose tests need Debian's package of etcd, or its v2 API."""
MONITOR = 1
"""Seconds for which the cluster watches a new release, and a play waits: the default would make tests slow."""


class CommandFailed(subprocess.CalledProcessError):
    """A command on a host ended with a status other than 0. The message includes its output."""

    def __str__(self) -> str:
        return f"{self.cmd} failed with status {self.returncode}: {self.stdout[-2000:]}{self.stderr[-2000:]}"


class _Quiet(Progress):
    def say(self, text: str) -> None:
        pass


class Lab:
    """A cluster of local hosts (systemd-nspawn). ``with`` makes the hosts, and removes them whatever happens.

    :arg folder: for the inventory and the cluster's secrets (``pki``)
    :arg cluster: its name on this machine; two runs at the same time need two names
    :arg prefix: the hosts are called this and a number, from 01 to ``count``
    :arg packages: "installed" if new hosts have the roles' Debian packages already; see tools/hosts.py up --help
    :arg suite: the hosts' release of Debian; by default HOSTS_SUITE, or that of this machine
    :arg variables: for all hosts, in the inventory. The cluster runs the pinned release of etcd, built with Go, unless
        they have ``etcd_source`` or HOSTS_ETCD is "distribution"
    :arg first_boot: a folder whose subfolder HOST is copied to that host before its first boot
    :arg priority: whether the hosts get the processor before other suites do, for tests that race against a lease
    :ivar extra_vars: given to every playbook with ``-e``
    :ivar environment: added to the environment of ansible-playbook
    :ivar ansible_playbook: the beginning of the command that runs a playbook
    """

    def __init__(
        self,
        folder: Path,
        cluster: str,
        prefix: str,
        count: int = 3,
        *,
        packages: str = "cached",
        suite: str | None = None,
        variables: Mapping[str, Any] | None = None,
        first_boot: Path | None = None,
        priority: bool = False,
    ) -> None:
        self.folder = folder
        self.cluster = cluster
        self.prefix = prefix
        self.packages = packages
        self.suite = suite
        self.first_boot = first_boot
        self.priority = priority
        self.variables = {"pki_directory": str(folder / "pki"), "service_monitor": MONITOR, **(variables or {})}
        if packages == "immutable":
            self.variables = {**AS_CORE, "bootstrap_bundle": str(BUNDLES), **self.variables}
        # the bundle has that release
        is_chosen = "etcd_source" in self.variables or packages == "immutable"
        self._pins_etcd = not is_chosen and os.environ.get("HOSTS_ETCD") != "distribution"
        self.hosts = [f"{prefix}{number:02}" for number in range(1, count + 1)]
        self.addresses: list[str] = []
        self.inventory = folder / "hosts.yml"
        self.extra_vars: dict[str, Any] = {}
        self.environment: dict[str, str] = {}
        self.ansible_playbook: Sequence[str] = ANSIBLE_PLAYBOOK
        self._machine_ids: dict[str, str] = {}

    @classmethod
    def of_scenario(cls) -> Self:
        """The hosts that the running Molecule scenario has made. Use it without ``with``: Molecule removes them."""
        scenario = Scenario.of(os.environ)
        lab = cls(scenario.ephemeral, scenario.cluster, "", 0)
        lab.inventory = scenario.inventory
        lab.environment["ANSIBLE_CONFIG"] = str(ROOT / "ansible.cfg")
        lab.variables["pki_ca_passphrase"] = SCENARIO_PASSPHRASE
        lab._read_hosts()
        return lab

    def __enter__(self) -> Self:
        self.down()  # what a run that was killed has left
        try:
            self.up()
        except BaseException:
            self.down()
            raise
        return self

    def __exit__(self, *_exception: object) -> None:
        self.down()

    # -- hosts

    def up(self) -> None:
        """Make those of ``hosts`` that do not exist yet."""
        if self.priority:
            guest.raise_priority(self.cluster)
        clusters.up(self._make_order(), _Quiet())
        self._read_hosts()
        if self._pins_etcd and self.packages == "installed":
            for host in self.hosts:
                etcd_builds.preinstall(guest.Place(self.cluster, host).root)

    def prepare(self) -> Cluster:
        """Settle addresses, keys and inventory as ``up`` does, and return them, but switch no host on."""
        return clusters.prepare(self._make_order(), _Quiet())

    def _make_order(self) -> clusters.Order:
        if self._pins_etcd:
            self.variables = {**etcd_builds.variables(), **self.variables}
        return clusters.Order(
            cluster=self.cluster,
            hosts=len(self.hosts),
            prefix=self.prefix,
            packages=self.packages,
            suite=self.suite,
            inventory=self.folder / "hosts.yml",
            variables=self.variables,
            files=self.first_boot,
        )

    def _read_hosts(self) -> None:
        known = clusters.load(self.cluster)
        processor.CLUSTERS.add(self.cluster)
        self.hosts = [host.name for host in known.hosts]
        self.addresses = [str(known.address(host)) for host in known.hosts]
        self._machine_ids = {host.name: host.machine_id for host in known.hosts}

    def down(self) -> None:
        """Remove the hosts with their disks and their network."""
        assert os.geteuid() == 0, "local hosts need root: run this as root"
        clusters.down(self.cluster, True, _Quiet())
        processor.CLUSTERS.discard(self.cluster)

    def kill(self, host: str) -> None:
        """End a host as a power failure does."""
        clusters.kill_host(self.cluster, host, _Quiet())

    def stop(self, host: str) -> None:
        """Shut a host down."""
        clusters.stop_host(self.cluster, host, _Quiet())

    def start(self, *hosts: str) -> None:
        """Switch on those of these hosts (by default, of all) that are off, and return when they answer ssh."""
        clusters.start_hosts(self.cluster, hosts or self.hosts, BOOT_SECONDS, _Quiet())

    def is_on(self, host: str) -> bool:
        return guest.is_running(guest.Place(self.cluster, host))

    def address(self, host: str) -> str:
        return self.addresses[self.hosts.index(host)]

    def machine_id(self, host: str) -> str:
        return self._machine_ids[host]

    def others(self, *hosts: str) -> list[str]:
        """All hosts but these."""
        return [host for host in self.hosts if host not in hosts]

    @property
    def gateway(self) -> str:
        """The address at which the hosts reach this machine."""
        return str(clusters.load(self.cluster).gateway)

    # -- commands

    @property
    def ssh_config(self) -> Path:
        return clusters.directory(self.cluster) / "ssh_config"

    def ssh(self, host: str, *options: str) -> list[str]:
        """The beginning of an ssh command to a host."""
        return ["ssh", "-F", str(self.ssh_config), "-o", "ConnectTimeout=20", *options, host]

    def on(self, host: str, script: str, *, stdin: str = "", timeout: float = 600, check: bool = True) -> str:
        """Run a shell script on a host as root and return its standard output.

        Raises CommandFailed when it fails or the host is off, unless ``check`` is false.
        """
        if not self.is_on(host):
            # ssh would take seconds to find that out
            done = subprocess.CompletedProcess(script, 255, "", f"{host} is off")
        else:
            command = [*self.ssh(host), f"{_AS_AT_LOGIN}{script}"]
            done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=timeout, check=False)
        if check and done.returncode:
            raise CommandFailed(done.returncode, f"on {host}, {script!r}", done.stdout, done.stderr)
        return done.stdout

    def on_all(self, script: str, *, stdin: str = "", timeout: float = 600) -> dict[str, str]:
        """Run a script on all hosts at the same time; returns the output by host."""
        with ThreadPoolExecutor(max_workers=16) as pool:
            said = pool.map(lambda host: self.on(host, script, stdin=stdin, timeout=timeout), self.hosts)
            return dict(zip(self.hosts, said, strict=True))

    def keep_logs(self, folder: Path) -> None:
        """Save the journal of each host that answers."""
        for host in self.hosts:
            # the test may have frozen or removed the host, and its own failure is the one to show
            with contextlib.suppress(Exception):
                journal = self.on(host, "journalctl --no-pager -o short-precise", timeout=30)
                (folder / f"journal-{host}").write_text(journal)

    def get(self, port: int, path: str = "/", seconds: float = 5) -> str:
        """A page from the first host that serves it. Raises OSError when none does."""
        problem = OSError()
        for address in self.addresses:
            try:
                return get(address, port, path, seconds)
            except OSError as error:
                problem = error
        raise problem

    # -- playbooks

    def of_members(self, *hosts: str, group: str = "etcd") -> Path:
        """Write an inventory in which only these hosts are members of the group."""
        made = self.folder / f"{'-'.join((group, *hosts))}.yml"
        only = f"    {group}:\n      hosts:\n" + "".join(f"        {host}: {{}}\n" for host in hosts) + "    others:\n"
        made.write_text(self.inventory.read_text().replace(f"    {group}:\n", only, 1))
        return made

    def play_command(
        self,
        name: str | Path,
        *,
        inventory: Path | None = None,
        more: Sequence[str] = (),
        tree: Path = ROOT,
        **variables: Any,
    ) -> list[str]:
        """The command that runs a playbook.

        :arg name: a file in the collection's folder playbooks, or an absolute path
        :arg more: further arguments of ansible-playbook
        :arg tree: another copy of the collection
        :arg variables: given with ``-e``
        """
        program = [*self.ansible_playbook, "-i", str(inventory or self.inventory)]
        return [*program, *more, str(tree / "playbooks" / name), "-e", json.dumps({**self.extra_vars, **variables})]

    def run(
        self, name: str | Path, *, environment: Mapping[str, str] | None = None, **options: Any
    ) -> subprocess.CompletedProcess[str]:
        """Run a playbook, whether it fails or not. ``options`` are those of ``play_command``."""
        path = f"{os.environ.get('PATH', os.defpath)}{os.pathsep}{PROGRAMS}"
        # Molecule forces colours, whose codes would stand in the middle of a message that has several lines.
        plain = {"ANSIBLE_FORCE_COLOR": "false", "ANSIBLE_NOCOLOR": "1"}
        return subprocess.run(
            self.play_command(name, **options),
            cwd=options.get("tree", ROOT),
            env={**os.environ, "PATH": path, **plain, **self.environment, **(environment or {})},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PLAY_SECONDS,
            check=False,
        )

    def play(self, name: str | Path, *, fails: bool = False, **options: Any) -> str:
        """Run a playbook that must succeed (or, with ``fails``, must fail), and return its output."""
        done = self.run(name, **options)
        said = done.stdout + done.stderr
        assert (done.returncode != 0) == fails, said[-6000:]
        return said

    def killed(self, at: int | str, name: str | Path, **options: Any) -> None:
        """Run a playbook, and kill ansible-playbook at a task, which is given by its number or name."""
        callback = {
            "KILLED_AT": str(at),
            "ANSIBLE_CALLBACK_PLUGINS": str(ROOT / "tests/support/callback"),
            "ANSIBLE_CALLBACKS_ENABLED": "killed_at",
        }
        done = self.run(name, environment=callback, **options)
        time.sleep(SETTLES)
        assert done.returncode == -9, (done.stdout + done.stderr)[-6000:]

    # -- etcd and fleet

    def files(self) -> tuple[str, str, str]:
        """Copy the first host's CA certificate, client certificate and key for etcd; returns their paths here."""
        authority, certificate, key = (self.folder / f"etcd-client{end}" for end in ("-ca.crt", ".crt", ".key"))
        for path in (authority, certificate, key):
            path.write_text(self.on(self.hosts[0], f"cat /etc/flotilla/pki/{path.name}"))
        return str(authority), str(certificate), str(key)

    def root_password(self) -> str:
        """The password of etcd's user root; "" if no play has made users."""
        path = self.folder / "pki/etcd-users/root"
        return read_secret(path, self.variables.get("pki_ca_passphrase", "")) if path.exists() else ""

    def etcdctl_command(self, endpoint: str = "") -> str:
        """The beginning of a script for a host that runs etcdctl as etcd's root, on all members or on ``endpoint``."""
        password = self.root_password()
        user = f" ETCDCTL_USER=root:{password}" if password else ""
        # etcdctl refuses --endpoints while the variable is set
        member = f" ETCDCTL_ENDPOINTS={endpoint}" if endpoint else ""
        return f". /etc/profile.d/flotilla-etcdctl.sh; export ETCDCTL_API=3{user}{member}; etcdctl "

    def etcdctl(self, arguments: str, host: str = "") -> str:
        """The output of etcdctl on a host, by default the first."""
        return self.on(host or self.hosts[0], self.etcdctl_command() + arguments)

    def versions(self) -> list[str]:
        """The versions of etcd that the members run, sorted."""
        status = json.loads(self.etcdctl("endpoint status --cluster -w json"))
        return sorted(item["Status"]["version"] for item in status)

    def fleetctl(self, arguments: str, host: str = "", *, check: bool = True) -> str:
        """The output of fleetctl on a host, by default the first that is on."""
        asked = host or next(filter(self.is_on, self.hosts))
        return self.on(asked, f"fleetctl {arguments}", check=check)

    @contextlib.contextmanager
    def connect(self, host: str = "") -> Iterator[Session]:
        """Yield a session with fleetd on a host, by default the first that is on. Its requests raise CtlError.

        It uses the host's socket as that shows below /proc. Nothing is started for it, so poll with this.
        """
        asked = host or next(filter(self.is_on, self.hosts))
        init = guest.life(guest.Place(self.cluster, asked)).init
        assert init, f"{asked} is off"
        options = Options(GLOBAL_FLAGS)
        options.put("endpoint", f"unix:///proc/{init.pid}/root/run/fleet.sock")
        with contextlib.closing(Session(options)) as session:
            yield session

    def machines(self) -> list[Machine]:
        """The machines that fleet lists."""
        with self.connect() as session:
            return session.client.machines()

    def unit_files(self) -> list[dict[str, str]]:
        """Name, hash and desired state of every unit that fleet has."""
        return list(json.loads(self.fleetctl("list-unit-files --format=json --fields=unit,hash,dstate")))

    def revive(self) -> None:
        """Switch on the hosts that are off, and wait until they have booted and fleet lists all hosts."""
        off = [host for host in self.hosts if not self.is_on(host)]
        self.start()
        for host in off:
            self.on(host, "systemctl is-system-running --wait", check=False)
        wait("all machines", 180, lambda: len(self.machines()) == len(self.hosts))

    def active(self, unit: str, asked: str = "") -> list[str]:
        """The hosts on which a unit is active, according to fleet on the host ``asked``."""
        with self.connect(asked) as session:
            ids = [state.machine_id for state in session.client.states(unit) if state.active == "active"]
        return [host for host in self.hosts if self.machine_id(host) in ids]


def read_secret(path: Path, passphrase: str) -> str:
    """The text of a file below pki_directory, which pki_ca_passphrase may have encrypted."""
    content = path.read_bytes()
    if content.startswith(b"$ANSIBLE_VAULT;"):
        from ansible.parsing.vault import VaultLib, VaultSecret  # slow to load, and most clusters have no passphrase

        content = VaultLib([("default", VaultSecret(passphrase.encode()))]).decrypt(content)
    return content.decode().strip()


def changes(said: str) -> int:
    """The number of changed tasks of all hosts in the output of a playbook."""
    counts = re.findall(r"changed=(\d+)", said.rpartition("PLAY RECAP")[2])
    assert counts, f"the playbook ran on no host: {said[-2000:]}"
    return sum(map(int, counts))


def unchanged(said: str) -> bool:
    """Whether the output of a playbook shows that it changed none of its hosts. Prints the tasks that did."""
    print(*(task for task in said.split("\nTASK ") if "\nchanged: " in task), sep="\n", end="")
    return changes(said) == 0


def words(said: str) -> str:
    """The output of a playbook without its line breaks."""
    return " ".join(said.split())
