# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The files of the shop's container images: PostgreSQL and busybox from Debian's packages, and its own scripts.

The hosts reach no registry. Unpacking these packages takes seconds, where installing them (tests/compose/images.py)
takes minutes.
"""

from __future__ import annotations

import shutil
import subprocess
import tarfile
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[2] / "molecule/default/shop/image"
# The compiler that PostgreSQL loads for long queries only; it is larger than all the rest.
UNUSED_LIBRARIES = ("libllvm",)
UNUSED_FILES = ("./usr/share/doc", "./usr/share/locale", "./usr/share/man", "*/bitcode", "*/gconv")


def _output(*command: str, cwd: Path | None = None) -> str:
    return subprocess.run(command, cwd=cwd, check=True, stdout=subprocess.PIPE, text=True, timeout=600).stdout


def _dependencies(*packages: str) -> set[str]:
    """The names of the packages that these depend on directly."""
    lines = [line.split() for line in _output("apt-cache", "depends", "--important", *packages).splitlines()]
    return {words[1] for words in lines if words[0].endswith("Depends:")}


def _with_libraries(packages: set[str]) -> set[str]:
    """These packages, and all libraries that they need."""
    libraries = {name for name in _dependencies(*packages) if name.startswith(("lib", "zlib"))}
    missing = {name for name in libraries - packages if not name.startswith(UNUSED_LIBRARIES)}
    return _with_libraries(packages | missing) if missing else packages


def build(folder: Path) -> Path:
    """Write a tar archive for ``docker import`` into an empty folder, and return its path."""
    (server,) = (name for name in _dependencies("postgresql") if name[-1].isdigit())
    client = server.replace("-", "-client-")
    _output("apt-get", "-qq", "download", "busybox-static", "tzdata", *_with_libraries({server, client}), cwd=folder)
    root = folder / "root"
    for name in ("bin", "lib", "lib64"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    unpack = 'dpkg-deb --fsys-tarfile "$0" | tar --extract --keep-directory-symlink "$@"'
    for package in folder.glob("*.deb"):
        _output("sh", "-c", unpack, str(package), *(f"--exclude={path}" for path in UNUSED_FILES), cwd=root)

    for program in root.glob("usr/lib/postgresql/*/bin/*"):
        (root / "usr/bin" / program.name).symlink_to("/" / program.relative_to(root))
    for name in set(_output(str(root / "bin/busybox"), "--list").split()) - {"busybox"}:
        (root / "usr/bin" / name).symlink_to("busybox")
    for name in ("tmp", "var/run/postgresql", "www/cgi-bin"):
        (root / name).mkdir(parents=True)
        (root / name).chmod(0o1777)
    (root / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\npostgres:x:70:70::/:/bin/sh\n")
    (root / "etc/group").write_text("root:x:0:\npostgres:x:70:\n")
    shutil.copy(SCRIPTS / "start-database", root / "usr/bin")
    shutil.copy(SCRIPTS / "shop", root / "www/cgi-bin")

    with tarfile.open(folder / "image.tar", "w") as archive:
        archive.add(root, ".")
    return folder / "image.tar"
