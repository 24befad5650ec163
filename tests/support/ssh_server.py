# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""OpenSSH's server on loopback, for sftp and tunnels."""

import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from support import debian
from support.etcd import free_port
from support.wait import wait

USER = "nobody"


def make_key(path: Path, passphrase: str = "") -> tuple[str, str]:
    """Write a new pair of keys, and return the private and the public one."""
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", passphrase, "-f", path], check=True, timeout=60)
    return path.read_text(), path.with_suffix(".pub").read_text()


def _is_listening(port: int) -> bool:
    with socket.socket() as connection:
        return not connection.connect_ex(("127.0.0.1", port))


@contextmanager
def serve_sftp(host_key: Path, authorized_keys: Path) -> Iterator[int]:
    """Yield the port of a server at which ``USER`` has the rights of whoever runs the test."""
    root, port = debian.unpack("openssh-server", "libwrap0"), free_port()
    options = [f"ListenAddress=127.0.0.1:{port}", f"HostKey={host_key}", f"AuthorizedKeysFile={authorized_keys}"]
    options += ["StrictModes=no", "PidFile=none", "PasswordAuthentication=no", "Subsystem=sftp internal-sftp"]
    # OpenSSH 10 has three programs, and penalizes a client that fails to log in
    if (parts := root / "usr/lib/openssh").joinpath("sshd-auth").exists():
        options += [f"SshdSessionPath={parts}/sshd-session", f"SshdAuthPath={parts}/sshd-auth", "PerSourcePenalties=no"]
    # as root it would need a user and a folder of its own on this machine
    command = ["unshare", f"--map-user={USER}", "--map-group=nogroup", root / "usr/sbin/sshd", "-De", "-f/dev/null"]
    libraries = ":".join(str(path.parent) for path in root.rglob("libwrap.so.0"))
    words = ["env", f"LD_LIBRARY_PATH={libraries}", *command, *(f"-o{option}" for option in options)]
    with subprocess.Popen(words) as server:
        try:
            wait("sshd", 30, lambda: server.poll() is not None or _is_listening(port))
            assert server.returncode is None
            yield port
        finally:
            server.terminate()
