# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Python for the modules of plays on this machine, which forks from a process that has imported Ansible's libraries.

Those imports take nine tenths of a module's time. They come from .venv and the checkout, and not from what Ansible has
packed, so a test of the packing needs ``sys.executable``.
"""

import atexit
import functools
import importlib
import importlib.util
import marshal
import os
import select
import socket
import subprocess
import sys
import tempfile
import traceback
import types
from contextlib import suppress
from pathlib import Path

_PRELOADED = (
    *("argparse", "runpy", "zipfile", "ansible.module_utils.basic"),
    *(f"ansible_collections.flotilla.cluster.plugins.module_utils.{name}.client" for name in ("_etcd", "_fleet")),
)
#: Hands its streams and surroundings to the server, and ends with the status of the fork.
_CLIENT = """#!{python} -IS
import _socket, marshal, posix, sys
if sys.argv[1:] and sys.argv[1].startswith("-"):
    posix.execv({python!r}, [{python!r}, *sys.argv[1:]])
server = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
server.connect({address!r})
streams = b"".join(number.to_bytes(4, sys.byteorder) for number in range(3))
request = marshal.dumps((sys.argv[1:], posix.environ, posix.getcwd(), posix.umask(0)))
server.sendmsg([request], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, streams)])
posix._exit(server.recv(1)[0])
"""


@functools.cache
def warm_python() -> str:
    """Return a value for ``ansible_python_interpreter``. Its server ends with this process."""
    folder = tempfile.TemporaryDirectory(prefix="warm-python-")
    address, program = f"{folder.name}/socket", Path(folder.name, "python")
    program.write_text(_CLIENT.format(python=sys.executable, address=address))
    program.chmod(0o755)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        listener.bind(address)
        listener.listen()
        command = [sys.executable, "-P", __file__, str(listener.fileno())]
        server = subprocess.Popen(command, stdin=subprocess.PIPE, pass_fds=[listener.fileno()])
    atexit.register(folder.cleanup)
    atexit.register(server.communicate)
    return str(program)


def _run(connection: socket.socket) -> int:
    """Run a script, or the standard input, in the client's place. Returns the exit status."""
    request, streams, _flags, _sender = socket.recv_fds(connection, 2**20, 3)
    arguments, environment, folder, mask = marshal.loads(request)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
    os.environb.clear()
    os.environb.update(environment)
    os.chdir(folder)
    os.umask(mask)
    sys.argv = arguments or [""]
    sys.modules["__main__"] = main = types.ModuleType("__main__")
    try:
        exec(Path(arguments[0]).read_bytes() if arguments else sys.stdin.buffer.read(), vars(main))
    except SystemExit as end:
        return end.code or 0
    except BaseException:
        traceback.print_exc()
        return 1
    finally:
        atexit._run_exitfuncs()
        sys.stdout.flush()
    return 0


def _serve(listener: socket.socket) -> None:
    """Fork for each client, until the standard input ends."""
    # without its __init__.py, as on a host: that would make this process a controller
    sys.modules["ansible"] = importlib.util.module_from_spec(importlib.util.find_spec("ansible"))
    for name in _PRELOADED:
        importlib.import_module(name)
    while sys.stdin not in select.select([sys.stdin, listener], [], [])[0]:
        with listener.accept()[0] as connection:
            if not os.fork():
                try:
                    connection.send(bytes([_run(connection)]))
                finally:
                    os._exit(0)
        with suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass


if __name__ == "__main__":
    _serve(socket.socket(fileno=int(sys.argv[1])))
