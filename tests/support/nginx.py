# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The real nginx for tests without hosts, as a load balancer or a service: that of Debian 12, unpacked into a cache."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path

from support import debian
from support.wait import wait


@contextlib.contextmanager
def running_nginx(folder: Path, http: str, stream: str = "") -> Iterator[None]:
    """Run it with the contents of these two blocks, from when it listens. Raises OSError if it cannot be had."""
    root = debian.unpack("nginx", "libnginx-mod-stream", suite="bookworm")
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    (file := folder / "nginx.conf").write_text(
        f"load_module {root}/usr/lib/nginx/modules/ngx_stream_module.so;"
        f"daemon off; master_process off; pid {folder}/nginx.pid; error_log stderr; events {{}}"
        f"http {{ access_log off; {''.join(f'{kind}_temp_path {folder}/{kind};' for kind in kinds)} {http} }}"
        f"stream {{ {stream} }}"
    )
    with subprocess.Popen([root / "usr/sbin/nginx", "-e", "stderr", "-c", file]) as process:
        try:
            wait("nginx", 60, lambda: process.poll() is not None or (folder / "nginx.pid").exists(), pause=0.05)
            assert process.poll() is None, "nginx has refused its configuration"
            yield
        finally:
            process.kill()
