# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A tunnel that later commands use again: a master process of OpenSSH, which stays in the background for a while.

Each login has a folder with ssh's control socket and the forwarded one. A link to it is named after all that the login
has depended on. Commands that start together each log in, and the last link stays, so nothing is locked.
"""

from __future__ import annotations

import hashlib
import os
import pwd
import select
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from http.client import HTTPException

from ..common.unit.api import PREFIX
from ..messages.errors import CtlError
from .api import Endpoint, unix_socket
from .private_folder import find_private_folder
from .ssh import Ssh, Tunnel, explain_failure, is_listening, list_tunnel_words, split_destination

#: Returns the endpoint behind the socket at a path.
Reach = Callable[[str], Endpoint]

#: Seconds for which ssh stays after its last use, and after which the host is asked again who may log in.
IDLE_SECONDS, LOGIN_SECONDS = 120, 300
#: Seconds in which the other end of an open tunnel, or the user's agent, has to answer.
ANSWER_SECONDS = 2.0
#: Seconds after which what an ended ssh has left is removed. Before that its user may still be typing a password.
_LITTER_SECONDS = 3600
#: With these settings a command has a tunnel of its own. The user's own sharing wins; a proxy would be silenced, and
#: would end at a Ctrl-C to the command that began it; forwarded ports would stay taken.
_UNSHARED = {"controlpath", "proxycommand", "proxyjump", "localforward", "remoteforward", "dynamicforward"}
_FILES = ("identityfile", "certificatefile", "userknownhostsfile", "globalknownhostsfile", "revokedhostkeys")
_REQUEST_IDENTITIES = b"\0\0\0\1\x0b"  # of the agent's protocol


def _read_settings(ssh: Ssh, host: str) -> dict[str, list[str]]:
    """Return the settings that ssh has for a host; none if it does not tell."""
    words, settings = ["ssh", "-G", *ssh.options(), *split_destination(host)], dict[str, list[str]]()
    with suppress(OSError, subprocess.TimeoutExpired):  # the login says what is wrong
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, timeout=ssh.timeout, check=False)
        for line in os.fsdecode(done.stdout).splitlines():
            name, _space, value = line.partition(" ")
            settings.setdefault(name, []).append(value)
    return settings


def _expand(path: str) -> str:
    """Return a path as ssh reads it, which ignores HOME. Raises LookupError for what only ssh can fill in."""
    path = os.path.expandvars(pwd.getpwuid(os.getuid()).pw_dir + path[1:] if path.startswith("~/") else path)
    if "%" in path:
        raise LookupError(path)
    return os.path.expanduser(path)


def _describe_file(path: str) -> tuple[int, ...]:
    try:
        found = os.stat(path)
    except OSError:  # most of ssh's usual files are missing
        return ()
    return (found.st_dev, found.st_ino, found.st_size, found.st_ctime_ns) if os.path.isfile(path) else ()


def _list_agent_keys(path: str) -> bytes:
    """Return the public keys of the agent at this path, as it encodes them. Raises OSError if it is silent."""
    if not is_listening(path):
        return b""
    with unix_socket(path, ANSWER_SECONDS) as agent, agent.makefile("rb") as answer:
        agent.sendall(_REQUEST_IDENTITIES)
        return answer.read(int.from_bytes(answer.read(4)))


def _name_login(settings: Mapping[str, Sequence[str]], endpoint: Endpoint) -> str:
    """Return a digest of all that a login depends on at this end. Raises LookupError or OSError if that is unknown."""
    # a line has one path, which may have spaces, or several
    paths = [path for name in _FILES for line in settings.get(name, ()) for path in (line, *line.split())]
    files = [_describe_file(_expand(path)) for path in paths]
    agent = settings.get("identityagent", ["SSH_AUTH_SOCK"])[0]
    keys = _list_agent_keys(os.getenv(agent, "") if agent == "SSH_AUTH_SOCK" else _expand(agent))
    return hashlib.sha256(ascii((settings, files, keys, endpoint.url)).encode()).hexdigest()[:32]


def _locate_link(ssh: Ssh, host: str, endpoint: Endpoint) -> str | None:
    """Return the path of the link to a login at a host; None if that must not be shared."""
    # ssh does not list "ControlPath none" among its settings
    if any("controlpath" in word.lower() or word.startswith("-S") for word in ssh.more):
        return None
    settings = _read_settings(ssh, host)
    if "hostname" not in settings or _UNSHARED & settings.keys() or not (folder := find_private_folder("ssh")):
        return None
    try:
        return os.path.join(folder, _name_login(settings, endpoint))
    except (LookupError, OSError):  # a changed key could go unnoticed
        return None


class SharedTunnel:
    """One command's use of the login in a folder. ssh stays while this is open. Raises OSError if it has ended."""

    def __init__(self, host: str, folder: str) -> None:
        self.host, self.path = host, os.path.join(folder, "socket")
        self._control = unix_socket(os.path.join(folder, "c"), ANSWER_SECONDS)

    @property
    def ended(self) -> bool:
        try:
            while select.select([self._control], [], [], 0)[0]:
                if not self._control.recv(1024):  # else it was ssh's greeting
                    return True
        except (OSError, ValueError):
            return True
        return False

    def close(self) -> None:
        self._control.close()


def _reuse(host: str, link: str, reach: Reach) -> SharedTunnel | None:
    """Return the tunnel at a link, if it is young and fleetd answers through it.

    Nothing less would do: a login from before the user has joined the group fleet is alive, and of no use.
    """
    with suppress(OSError, HTTPException), ExitStack() as undo:  # a new login says what is wrong
        age = time.time() - os.lstat(link).st_mtime
        undo.callback(os.unlink, link)  # its ssh is left to those who still use it, and ends by itself
        if 0 <= age < LOGIN_SECONDS:
            tunnel = undo.enter_context(closing(SharedTunnel(host, os.readlink(link))))
            with closing(reach(tunnel.path).connection(ANSWER_SECONDS)) as connection:
                connection.ask("GET", f"{PREFIX}/version")
            undo.pop_all()
            return tunnel
    return None


def _remove_litter(folder: str) -> None:
    from shutil import rmtree

    for path in (os.path.join(folder, name) for name in os.listdir(folder)):
        with suppress(OSError):  # another command was faster
            if time.time() - os.lstat(path).st_mtime > _LITTER_SECONDS and not is_listening(os.path.join(path, "c")):
                (os.unlink if os.path.islink(path) else rmtree)(path)


def _log_in(ssh: Ssh, host: str, endpoint: Endpoint, link: str) -> SharedTunnel:
    """Start ssh, and return its tunnel. Raises UnreachableError, and OSError if nothing can be kept at the link."""
    from pathlib import Path

    from ..common.atomic_file import link_atomic

    _remove_litter(os.path.dirname(link))
    os.mkdir(folder := os.path.join(os.path.dirname(link), os.urandom(4).hex()))
    sharing = ["-f", "-oControlMaster=yes", f"-oControlPath={folder}/c", f"-oControlPersist={IDLE_SECONDS}"]
    words = ["ssh", *sharing, *list_tunnel_words(ssh, host, endpoint, f"{folder}/socket")]
    # What stays in the background must hold no pipe of the caller, who would wait for its end.
    with open(f"{folder}/said", "w+", errors="replace") as said:
        os.unlink(said.name)
        try:
            status: int | None = subprocess.call(
                words,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=None if os.isatty(2) else said,
                timeout=None if os.isatty(0) else ssh.timeout + 5,
            )
        except subprocess.TimeoutExpired:
            status = None
        said.seek(0)
        sys.stderr.write(said.read())
    if status != 0:
        raise explain_failure(host, status)
    link_atomic(Path(link), folder)
    return SharedTunnel(host, folder)


def _open(ssh: Ssh, host: str, endpoint: Endpoint, link: str | None) -> SharedTunnel | Tunnel:
    if link:
        with suppress(OSError):  # as on a full disk: the command does without sharing
            return _log_in(ssh, host, endpoint, link)
    return Tunnel(ssh, host, endpoint)


def first_tunnel(ssh: Ssh, hosts: Sequence[str], reach: Reach) -> SharedTunnel | Tunnel:
    """Return a tunnel that is open to any of the hosts, or else one to the first that answers. Raises CtlError."""
    endpoint, links = reach(""), {}
    for host in hosts:
        links[host] = link = _locate_link(ssh, host, endpoint)
        if link and (tunnel := _reuse(host, link, reach)):
            return tunnel
    for host in hosts[:-1]:
        with suppress(CtlError):  # ssh has said why
            return _open(ssh, host, endpoint, links[host])
    return _open(ssh, hosts[-1], endpoint, links[hosts[-1]])
