# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""floating: keeps one address at a machine whose proxy works. ``docs/floating-address.md`` has the rules.

``share`` becomes keepalived, on each machine of a network in which ARP moves addresses. ``hold`` runs a hoster's
command, on the one machine on which fleet has placed it.
"""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NoReturn

from ..client.session import Session, local_machine_id
from ..common.atomic_file import write_atomic
from ..common.network import PROXY_DOWN, SETTINGS_FILE
from ..common.reserved_ports import FLOATING_LABEL, VRRP_GROUP
from ..messages.errors import CtlError, UsageError
from ..runtime.sd_notify import notify
from .programs import output, run, warn, without_secrets

#: Seconds that a hoster's command may take, until it is run again, and until it is after a failure.
COMMAND_SECONDS, AGAIN, RETRY = 120.0, 300.0, 30.0
#: Seconds for which requests may finish before the address leaves. New clients try again after one second.
LEAVE_SECONDS = 0.6
_NO_PROXY = "the proxy of this machine does not answer: see 'journalctl -u flotilla-proxy'"
_CONFIGURATION = """\
global_defs {{
  vrrp_version 3
  vrrp_mcast_group4 {group}
  vrrp_garp_master_repeat 2
  vrrp_garp_master_delay 1
  vrrp_garp_master_refresh 10
}}
track_file proxy_down {{
  file {down}
}}
vrrp_instance floating {{
  interface {interface}
  state BACKUP
  nopreempt
  virtual_router_id {id}
  priority {priority}
  advert_int 0.4
  virtual_ipaddress {{
    {address}/32 label {label}
  }}
  track_file {{
    proxy_down weight 0
  }}
}}
"""


def _ip(*words: str) -> list[dict[str, Any]]:
    return list(json.loads(run("ip", "-4", "-json", *words).stdout or "[]"))


def _interfaces_with(address: str) -> list[str]:
    return [link["ifname"] for link in _ip("address", "show", "to", f"{address}/32") if link.get("addr_info")]


def _link(address: str) -> tuple[str, str] | None:
    """Return the interface in whose network an address lies, and the machine's own address there."""
    routes = _ip("route", "show", "scope", "link", "match", address)
    return next(
        ((one["dev"], one["prefsrc"]) for one in routes if one.get("prefsrc") and one["dst"] != "default"), None
    )


def refusal(address: str) -> str:
    """Return why an address could not float here, or ""."""
    if _interfaces_with(address):
        return f"the floating address {address} is in use by this machine: take a free one"
    if not (link := _link(address)) or link[0].startswith(("flotilla", "docker", "podman", "br-")):
        return f"the floating address {address} is in none of its networks: take one that is, or give floating.command"
    try:
        holder = _neighbour(address, link[0], 1.2)
    except OSError as error:
        return f"the floating address {address} is none that a host can have ({error.strerror}): take another one"
    return f"the floating address {address} is in use by {holder}: take a free one" if holder else ""


def _neighbour(address: str, interface: str, seconds: float) -> str:
    """Return the MAC address of who answers ARP for an address in so many seconds, or "". Raises OSError."""
    run("ip", "neighbour", "delete", address, "dev", interface)  # mostly there is none
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.sendto(b"", (address, 9))
    time.sleep(seconds)
    return next((one["lladdr"] for one in _ip("neighbour", "show", address) if one.get("lladdr")), "")


def await_holder(address: str) -> None:
    """Return when some machine has the address, which keepalived decides only after it has said that it is up."""
    link, end = _link(address), time.monotonic() + 30
    while link and not _interfaces_with(address) and not _neighbour(address, link[0], 0.2):
        if time.monotonic() > end:
            raise CtlError(f"no machine takes {address}, as {_NO_PROXY}")


def _ask_for_proxy_state() -> None:
    """The supervisor looks at the proxy only while the file is there. Until it has, the proxy counts as down."""
    # an earlier start has made it
    with contextlib.suppress(FileExistsError), open(PROXY_DOWN, "x", encoding="ascii") as file:
        file.write("1\n")


def _is_proxy_down() -> bool:
    return Path(PROXY_DOWN).read_text("ascii").strip() == "1"


def _await_proxy() -> None:
    """Raises CtlError, so that a machine without a proxy fails again and again, and fleet tries another one."""
    end = time.monotonic() + 4.0
    _ask_for_proxy_state()
    while _is_proxy_down():
        if time.monotonic() > end:
            raise CtlError(_NO_PROXY)
        time.sleep(0.2)


def share(address: str) -> NoReturn:
    if not (link := _link(address)):
        raise CtlError(f"{address} is in none of this machine's networks: keep the proxy off it (metadata)")
    folder, last = Path(os.environ["RUNTIME_DIRECTORY"]), int(address.rpartition(".")[2])
    _ask_for_proxy_state()
    # with one priority all machines would take the address at the same moment
    priority = 54 + int(link[1].rpartition(".")[2]) % 200
    place = {"interface": link[0], "address": address, "label": link[0][:9] + FLOATING_LABEL}  # 15 characters at most
    text = _CONFIGURATION.format(down=PROXY_DOWN, group=VRRP_GROUP, id=last or 255, priority=priority, **place)
    write_atomic(file := folder / "keepalived.conf", text, 0o600)
    files = (f"--use-file={file}", f"--pid={folder}/pid", f"--vrrp_pid={folder}/vrrp-pid")
    os.execvp("keepalived", ["keepalived", "--dont-fork", "--vrrp", *files])


def _table(address: str) -> str:
    return f"ip flotilla_floating_{address.replace('.', '_')}"


def leave(address: str) -> None:
    """Let the requests that this machine has finish, and take no new ones: their clients try again at the next one."""
    if _interfaces_with(address):
        rule = f"ip daddr {address} tcp flags & (syn | ack) == syn drop"
        output("nft", f"table {_table(address)} {{ chain input {{ type filter hook input priority -20; {rule}; }}; }}")
        time.sleep(LEAVE_SECONDS)


def release(address: str) -> None:
    """Remove what the unit has left, as when it was killed."""
    for interface in _interfaces_with(address) if address else ():
        run("ip", "address", "delete", f"{address}/32", "dev", interface)  # it refuses one with another prefix
    if address:
        run("nft", f"delete table {_table(address)}")  # mostly there is none


def _point_here(command: str, secrets: Mapping[str, str], address: str) -> str:
    """Run a hoster's command, and return why it has failed, or ""."""
    own = {"MACHINE_NAME": socket.gethostname(), "FLOATING_ADDRESS": address}
    own["MACHINE_ADDRESS"] = json.loads(Path(SETTINGS_FILE).read_bytes())["address"]
    environment = {"PATH": os.environ["PATH"], **own, **secrets}
    words = ["timeout", "--verbose", "--signal=KILL", str(COMMAND_SECONDS), "sh", "-ec", 'eval "$(cat)"']
    done = subprocess.run(
        words,
        input=command,
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        check=False,  # its exit status is judged below
    )
    said = " ".join(without_secrets(done.stdout, secrets.values()).split())[-300:]
    return f"floating.command has ended with {done.returncode}: {said}" if done.returncode else ""


def _is_placed_here(session: Session, unit: str) -> bool:
    """A machine that is cut off from the cluster runs on, and would take the address from its successor."""
    try:
        found = session.client.units_named({unit})
    except CtlError:
        return False
    return unit in found and found[unit].machine_id == local_machine_id()


def hold(session: Session, address: str, unit: str, file: str) -> NoReturn:
    """Point the address at this machine, again and again, for as long as its proxy works."""
    settings = json.loads(Path(file).read_bytes())
    if not _is_placed_here(session, unit):
        raise CtlError(f"the cluster does not confirm that {unit} is to run here: see 'fleetctl explain {unit}'")
    _await_proxy()
    if address and not _interfaces_with(address):  # hosters route it to the machine as it is
        output("ip", "address", "add", f"{address}/32", "dev", "lo", "label", f"lo{FLOATING_LABEL}")
    if problem := _point_here(settings["command"], settings["environment"], address):
        notify(f"ERRNO=5\nSTATUS={problem}")
        raise CtlError(problem)
    notify("READY=1")
    due = time.monotonic() + AGAIN
    while not _is_proxy_down():
        time.sleep(1)
        if time.monotonic() > due and _is_placed_here(session, unit):
            problem = _point_here(settings["command"], settings["environment"], address)
            warn([f"the floating address may not move when this machine fails, as {problem}"] if problem else [])
            due = time.monotonic() + (RETRY if problem else AGAIN)
    raise CtlError(_NO_PROXY)


_OF_KEEPALIVED: dict[str, Callable[[str], None]] = {"share": share, "await": await_holder, "leave": leave}


def floating(session: Session, arguments: list[str]) -> int:
    address = session.options.text("address")
    if arguments == ["release"]:
        release(address)
    elif address and len(arguments) == 1 and arguments[0] in _OF_KEEPALIVED:
        _OF_KEEPALIVED[arguments[0]](address)
    elif len(arguments) == 3 and arguments[0] == "hold":
        hold(session, address, arguments[1], arguments[2])
    else:
        raise UsageError("give share, await or leave with --address, hold UNIT FILE, or release")
    return 0
