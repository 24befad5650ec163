# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The user's own ssh program, with its configuration, agent and known hosts; the flags only add to them."""

from __future__ import annotations

import math
import os
import shlex
import subprocess
import time
from collections.abc import Sequence
from typing import NamedTuple

from ..common.layout import OPT
from ..messages.errors import CtlError, UnreachableError
from .api import Endpoint, unix_socket
from .flags import Options

_BELOW_OPT = (
    f'for f in {OPT.commands} {OPT.library}; do p=$f/${{1##*/}}; if [ -d {OPT.library} ] && [ -x "$p" ];'
    ' then shift; set -- "$p" "$@"; fi; done'
)
#: For ``as_root``: the command is of use to any user.
ANY_GROUP = "*"
# $0 has the groups whose members need no root. sudo can ask for a password only at a terminal.
_AS_ROOT = f"""\
{_BELOW_OPT}
[ "$(id -u)" != 0 ] || exec "$@"
sudo -n true 2>/dev/null && exec sudo "$@"
for group in $(id -Gn); do case " $0 " in *" $group "* | " {ANY_GROUP} ") exec "$@";; esac; done
command -v sudo >/dev/null && (: </dev/tty) 2>/dev/null && exec sudo "$@"
echo "This needs root on $(uname -n), where $(id -un) cannot use sudo without a password:" \
  "allow that in sudoers (NOPASSWD), or log in as another user with --ssh-username" >&2
exit 1
"""
ALIVE = 4  # seconds between signs of life of a tunnel's host; it is gone after three that do not come


def as_root(words: Sequence[str], unless_in: Sequence[str] = ()) -> list[str]:
    """Return the words that run a command on a machine as root: with sudo, unless the user is root.

    :param unless_in: groups whose members run it as themselves if sudo wants a password, or refuses
    """
    return ["sh", "-c", _AS_ROOT, " ".join(unless_in) or "sh", *words]


class Ssh(NamedTuple):
    """How to call the ssh program. Empty values leave it to ssh's own configuration."""

    user: str = ""
    port: int = 0
    timeout: int = 10
    check_host_keys: str = ""
    known_hosts: str = ""
    tunnel: str = ""
    forward_agent: bool = False
    terminal: bool = False
    more: tuple[str, ...] = ()

    @classmethod
    def from_options(cls, options: Options) -> Ssh:
        given = options.given
        check = "ask" if options.on("strict-host-key-checking") else "no"
        try:
            more = tuple(shlex.split(options.text("ssh-options")))
        except ValueError as exc:
            raise CtlError(f"--ssh-options is {options.text('ssh-options')!r}: {str(exc).lower()}") from None
        return cls(
            user=options.text("ssh-username"),
            port=options.number("ssh-port") if "ssh-port" in given else 0,
            timeout=max(int(options.seconds("ssh-timeout")), 1),
            check_host_keys=check if "strict-host-key-checking" in given else "",
            known_hosts=options.text("known-hosts-file"),
            tunnel=options.text("tunnel"),
            forward_agent=options.on("forward-agent") if "forward-agent" in given else False,
            more=more,
        )

    def options(self) -> list[str]:
        words = [*self.more, "-o", f"ConnectTimeout={self.timeout}"]
        if self.check_host_keys:
            words += ["-o", f"StrictHostKeyChecking={self.check_host_keys}"]
        if self.known_hosts:
            words += ["-o", f"UserKnownHostsFile={os.path.expanduser(self.known_hosts)}"]
        if self.user:
            words += ["-l", self.user]
        return words

    def command(self, address: str, remote: list[str]) -> list[str]:
        """The call that runs ``remote`` (words as the remote shell takes them) at ``address``."""
        words = ["ssh", *self.options()]
        if self.port:
            words += ["-p", str(self.port)]
        if self.tunnel:
            # With -J ssh would leave the options out on the way.
            way = shlex.join(["ssh", *self.options()]).replace("%", "%%")
            words += ["-o", f"ProxyCommand={way} -W '[%h]:%p' {shlex.join(split_destination(self.tunnel))}"]
        if self.forward_agent:
            words.append("-A")
        if self.terminal:
            words.append("-t")
        return [*words, "--", address, *remote]


def split_destination(text: str) -> list[str]:
    """Return ssh's words for HOST[:PORT]; an IPv6 address is in brackets before a port."""
    name, _colon, port = text.rpartition(":")
    if not name or not port.isdigit() or (":" in name and not name.endswith("]")):
        name, port = text, ""
    return [*(["-p", port] if port else []), "--", name.strip("[]")]


def list_tunnel_words(ssh: Ssh, host: str, endpoint: Endpoint, path: str) -> list[str]:
    """Return the arguments with which ssh leads a socket at ``path`` to the endpoint as seen from a host."""
    far = endpoint.path
    if endpoint.scheme != "unix":
        far = f"{endpoint.host}:{endpoint.port or (443 if endpoint.scheme == 'https' else 80)}"
    words = [*ssh.options(), "-o", "ExitOnForwardFailure=yes", *([] if os.isatty(0) else ["-o", "BatchMode=yes"])]
    words += [f"-oServerAliveInterval={ALIVE}"]  # a host that loses its power says nothing
    return [*words, "-N", "-L", f"{path}:{far}", *split_destination(host)]


def explain_failure(host: str, status: int | None) -> UnreachableError:
    """Return the error for an ssh that has ended with this status, or that was still logging in."""
    how = "took too long" if status is None else f"ended with status {status}"
    return UnreachableError(f"cannot open a tunnel to {host}: ssh {how}")


def is_listening(path: str) -> bool:
    """Return whether a socket takes connections. Its file is there a moment earlier, and stays when it has ended."""
    try:
        unix_socket(path, 1).close()
    except OSError:
        return False
    return True


class Tunnel:
    """A local socket that ssh leads to the endpoint as seen from another host, while this lives."""

    def __init__(self, ssh: Ssh, host: str, endpoint: Endpoint) -> None:
        from tempfile import TemporaryDirectory  # most commands share a tunnel, and need not load it

        self._folder = TemporaryDirectory(prefix="fleetctl-", ignore_cleanup_errors=True)
        self.path = os.path.join(self._folder.name, "socket")
        self.host = host
        self._process = _popen(["ssh", *list_tunnel_words(ssh, host, endpoint, self.path)])
        # At a terminal ssh asks about a host that it does not know, and the user may take as long as it takes.
        self._await(math.inf if os.isatty(0) else ssh.timeout + 5)

    def _await(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while not is_listening(self.path):
            if self.ended or time.monotonic() > end:
                status = self._process.poll()
                self.close()
                raise explain_failure(self.host, status)
            time.sleep(0.005)

    @property
    def ended(self) -> bool:
        # with the user's own ControlPersist, ssh leaves the socket to its master process
        return self._process.poll() is not None and not is_listening(self.path)

    def close(self) -> None:
        self._process.terminate()
        self._process.wait()
        self._folder.cleanup()


def no_program(words: list[str]) -> CtlError:
    return CtlError(f"cannot run {words[0]}: there is no such program on this machine")


def _popen(words: list[str]) -> subprocess.Popen[bytes]:
    try:
        return subprocess.Popen(words, stdin=subprocess.DEVNULL)
    except FileNotFoundError:
        raise no_program(words) from None


def call(words: list[str], keep_input: bool) -> int:
    try:
        return subprocess.call(words, stdin=None if keep_input else subprocess.DEVNULL)
    except FileNotFoundError:
        raise no_program(words) from None
