# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the commands share: the client, the machines, and where output goes."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, Any

from ..common.unit.name import append_suffix
from ..common.unit.records import Machine
from ..messages.errors import CtlError
from .flags import Options

if TYPE_CHECKING:
    from .api import Client, Endpoint
    from .applications import Request
    from .shared_tunnel import SharedTunnel
    from .ssh import Tunnel

MACHINE_ID_FILE = "/etc/machine-id"


def out(text: str) -> None:
    sys.stdout.write(text + "\n")


def tell(text: str) -> None:
    """At once, for what goes on for long and whose reader is a journal."""
    out(text)
    sys.stdout.flush()


def err(text: str) -> None:
    sys.stdout.flush()  # in the order in which things happened, also in a pipe
    sys.stderr.write(text + "\n")


def mangle(argument: str) -> str:
    """The unit name that an argument (a name or a path) means."""
    return append_suffix(os.path.basename(argument))


def local_machine_id() -> str:
    """The id of the machine that this runs on; "" when it has none."""
    try:
        with open(MACHINE_ID_FILE, encoding="ascii") as file:
            return file.read().strip()
    except (OSError, UnicodeDecodeError):
        return ""


class Session:
    """One run of a command: its options, and what it has learned from the server."""

    def __init__(
        self, options: Options, is_of_flotilla: bool = False, headers: Mapping[str, str] | None = None
    ) -> None:
        self._headers = headers or {}
        self._warnings: set[str] = set()
        self.is_of_flotilla = is_of_flotilla
        """Whether its output is that of ``flotilla``, which speaks of replicas and host names."""
        self.options = options
        self.find_host: Callable[[str], str] = lambda _name: ""
        """Returns the address or DNS name of what an inventory calls so, or ""."""
        self._client: Client | None = None
        self._machines: dict[str, Machine] | None = None
        self._names: dict[str, str] = {}
        self._tunnel: SharedTunnel | Tunnel | None = None
        self._gates = [host.strip() for host in options.text("tunnel").split(",")]

    @property
    def client(self) -> Client:
        return self.connect()

    def connect(self) -> Client:
        """Return the client, for which the tunnel is opened now if there is one."""
        if self._client is None:
            self._client = self._open()
        return self._client

    def _open(self) -> Client:
        from .api import Client  # HTTP and TLS take long to load, and most requests to a machine need neither

        via = ""
        if any(self._gates):
            from .shared_tunnel import first_tunnel
            from .ssh import Ssh

            self._tunnel = first_tunnel(Ssh.from_options(self.options), self._gates, self._make_endpoint)
            self.options.put("tunnel", self._tunnel.host)  # by which other machines are reached, too
            via = self._tunnel.path
        endpoint = self._make_endpoint(via)
        return Client(endpoint, self.options.seconds("request-timeout"), self.options.on("debug"), self._warn)

    def _make_endpoint(self, via: str) -> Endpoint:
        """Return the endpoint behind a tunnel's socket, or for "" without one."""
        from .api import Endpoint

        text = self.options.text
        endpoint = Endpoint(text("endpoint"), text("ca-file"), text("cert-file"), text("key-file"), via)
        if text("access-key"):
            endpoint = self._use_key(endpoint)
        endpoint.headers.update(self._headers)
        return endpoint

    def _warn(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            err(f"warning: {text}")

    def _use_key(self, endpoint: Endpoint) -> Endpoint:
        """Return the endpoint with the access key. Unless the user has named one, the key says where that is."""
        from ..messages.access_keys import read_key
        from .key_endpoint import KeyEndpoint, add_key

        key = read_key(self.options.text("access-key"))
        return add_key(endpoint, key) if self.options.given & {"endpoint", "tunnel"} else KeyEndpoint(key)

    def send(self, requests: Sequence[Request]) -> list[tuple[int, dict[str, Any]]]:
        """Be the transport of :class:`~.applications.Cluster`. A tunnel that has ended is opened anew."""
        self.mend()
        answers = []
        for request in requests:
            answers.append(self.client.exchange_within(*request))
            if answers[-1][0] >= 300:
                break
        return answers

    def open_another(self) -> closing[Session]:
        """Return a session with the same options and a connection of its own, for another thread."""
        another = Session(self.options, headers=self._headers)
        another._warnings = self._warnings
        return closing(another)

    def mend(self) -> None:
        """For what goes on for long: when the tunnel has ended, the next request opens another one."""
        if self._tunnel is not None and self._tunnel.ended:
            self.close()
            self._client = self._tunnel = None

    def close(self) -> None:
        if self._client is not None:
            self._client.close()
        if self._tunnel is not None:
            self._tunnel.close()

    # machines

    @property
    def _shows_names(self) -> bool:
        """Scripts that read fleetctl's output expect ids, as upstream's has them."""
        return self.is_of_flotilla or sys.stdout.isatty()

    def machines(self) -> dict[str, Machine]:
        """Machines by id, read once."""
        if self._machines is None:
            self._machines = {machine.id: machine for machine in self.client.machines()}
            self._names = names_of(self._machines.values()) if self._shows_names else {}
        return self._machines

    def forget(self) -> None:
        """Read again what has been read once."""
        self._machines = None

    def machine_legend(self, machine_id: str, full: bool = False) -> str:
        """``core-01/10.78.0.11`` for people, as upstream ``f1000000.../10.78.0.11`` elsewhere; "-" for no machine."""
        if not machine_id:
            return "-"
        known = self.machines().get(machine_id)
        shown = machine_id if full else self._names.get(machine_id) or short_id(machine_id)
        return f"{shown}/{known.primary_ip}" if known is not None and known.primary_ip else shown

    def short_name(self, machine_id: str) -> str:
        """What may stand behind unit@, and needs no dots: the name for people, the beginning of the id elsewhere."""
        self.machines()
        return self._names.get(machine_id) or machine_id[:8]

    def host(self, machine_id: str) -> str:
        """The name of a machine's host, "" when it is not known."""
        known = self.machines().get(machine_id) if machine_id else None
        return known.name if known is not None else ""

    def with_names(self, text: str) -> str:
        """For people: a sentence of fleetd with names in place of machine ids."""
        if self._shows_names and " machine " in text:
            for machine_id in self.machines():
                text = text.replace(machine_id, self._names.get(machine_id, machine_id))
        return text

    def _choose(self, machines: Iterable[Machine], text: str) -> Machine | None:
        known = list(machines)
        matches = [one for one in known if one.id == text] or [one for one in known if one.is_called(text)]
        if not matches and known and (host := self.find_host(text)):
            matches = [one for one in known if host == one.primary_ip or one.name in (host, host.partition(".")[0])]
        if len(matches) > 1:
            ids = ", ".join(sorted(f"{machine.id} {machine.name}".strip() for machine in matches))
            raise CtlError(f"More than one machine is called {text}, give the id: {ids}")
        return matches[0] if matches else None

    def _list_gone(self) -> list[Machine]:
        """Return the machines that the cluster misses. Upstream's fleetd tells of none."""
        status, overview = self.client.exchange("GET", "/overview", None)
        gone = (one for one in overview.get("machines", ()) if one["state"] == "gone") if status < 300 else ()
        return [Machine(one["id"], one["address"], {}, name=one["name"]) for one in gone]

    def find_machine(self, text: str, may_be_gone: bool = False) -> Machine | None:
        """The machine of this name or address, or whose id begins so; more than one is an error.

        The name is its host's, or else the inventory's. A present machine comes before one that is gone.
        """
        machine = self._choose(self.machines().values(), text)
        return machine or (self._choose(self._list_gone(), text) if may_be_gone else None)

    def machine(self, text: str, may_be_gone: bool = False) -> Machine:
        """As :meth:`find_machine`, where none is an error too."""
        hint = "see flotilla status" if self.is_of_flotilla else "see fleetctl list-machines --fields=machine,host,ip"
        if (machine := self.find_machine(text, may_be_gone=True)) is None:
            raise CtlError(f"There is no machine {text}: {hint}")
        if not (may_be_gone or machine.id in self.machines()):
            raise CtlError(f"Machine {text} is gone: switch it on, or {hint} for another")
        return machine


def names_of(machines: Iterable[Machine]) -> dict[str, str]:
    """Names of hosts by machine id, without those that two machines have."""
    ids: dict[str, list[str]] = {}
    for machine in machines:
        ids.setdefault(machine.name, []).append(machine.id)
    return {same[0]: name for name, same in ids.items() if name and len(same) == 1}


def short_id(machine_id: str) -> str:
    return f"{machine_id[:8]}..." if len(machine_id) > 8 else machine_id
