# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The images that examples/gallery names, made of Debian's packages and cached, as the hosts reach no registry.

The base of its Dockerfile has the Dockerfile's packages installed, so a build needs no network. ``postgres`` and
``redis`` have this Debian's versions whatever their tags say, and entrypoints that act like the official ones.
"""

import hashlib
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

from localhosts import image
from localhosts.system import Progress, locked

from support import debian
from support.commands import ROOT

EXAMPLE = ROOT / "examples/gallery"
BASE = "localhost/gallery-base:1"
CACHE = debian.CACHE / "gallery"
ENTRYPOINTS = ROOT / "tests/compose/rootfs/entry"
#: What ``docker import`` has to add to the files of ``pack_servers``, by image.
SERVERS = {
    "postgres:17": (
        'ENTRYPOINT ["/entry/postgres"]',
        'CMD ["postgres", "-c", "jit=off"]',
        "ENV PGDATA=/var/lib/postgresql/data",
        "VOLUME /var/lib/postgresql/data",
        "EXPOSE 5432",
    ),
    "redis:8": ('ENTRYPOINT ["/entry/redis"]', 'CMD ["redis-server"]', "VOLUME /data", "WORKDIR /data", "EXPOSE 6379"),
}
# It runs on the system of local hosts, and removes what a container has no use for. Without sources, apt-get update
# succeeds at once.
_BASE_SCRIPT = r"""
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
apt="apt-get -y -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-unsafe-io --no-install-recommends"
$apt update
$apt install PACKAGES
$apt --autoremove purge dbus iproute2 iptables iputils-ping openssh-server python3-apt systemd systemd-sysv
rm -rf /usr/share/doc/* /usr/share/man/* /usr/share/locale/* /var/lib/apt/lists/* /var/cache/apt/* /var/log/* \
    /etc/apt/sources.list /etc/apt/apt.conf.d/90local
"""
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


def _cache(name: str, recipe: str, write: Callable[[Path, Path], None]) -> Path:
    """Return the cached archive of a recipe. ``write(archive, empty folder)`` is called if there is none."""
    path = CACHE / f"{name}-{hashlib.sha256(recipe.encode()).hexdigest()[:12]}.tar"
    CACHE.mkdir(parents=True, exist_ok=True)
    with locked(CACHE / f".{name}.lock", Progress(), f"the image {name}", 1800):
        if not path.exists():
            with tempfile.TemporaryDirectory(dir=CACHE) as folder:
                write(Path(folder, "image.tar"), Path(folder))
                Path(folder, "image.tar").rename(path)
    return path


def pack_base() -> Path:
    """Return a tar archive for ``docker import``: Debian with the packages that the example's Dockerfile installs."""
    (packages,) = re.findall(r"--no-install-recommends ([\w .+-]+)", (EXAMPLE / "app/Dockerfile").read_text())
    origin = image.read_origin(image.debian_codename())
    system = image.recipes(origin)["system"]
    parts = {"kind": "gallery", "packages": packages.split(), "script": _BASE_SCRIPT}
    layer = image.Image("gallery", image.recipe_hash({"below": (system.key,), **parts}), (system.key,), parts)

    def write(archive: Path, folder: Path) -> None:
        image.build(Progress(), [system, layer], origin)
        script = (
            'mkdir root; mount -t overlay overlay -o "lowerdir=$0" root; tar -C root --exclude="./dev/*" -cf "$1" .'
        )
        lower = image.lower_of([system.key, layer.key])
        _output("unshare", "--mount", "sh", "-ec", script, lower, str(archive), cwd=folder)

    return _cache("base", layer.key, write)


def pack_servers() -> Path:
    """Return a tar archive for ``docker import``: PostgreSQL, Redis and busybox. Unpacking them takes seconds."""
    sources = (Path(__file__), *(ENTRYPOINTS / name for name in ("common", "postgres", "redis")))
    return _cache("servers", "".join([image.debian_codename(), *map(Path.read_text, sources)]), _write_servers)


def _write_servers(archive: Path, folder: Path) -> None:
    (server,) = (name for name in _dependencies("postgresql") if name[-1].isdigit())
    programs = {server, server.replace("-", "-client-"), "redis-tools", "util-linux"}
    _output("apt-get", "-qq", "download", "busybox-static", "tzdata", *_with_libraries(programs), cwd=folder)
    root = folder / "root"
    for name in ("bin", "lib", "lib64"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    unpack = 'dpkg-deb --fsys-tarfile "$0" | tar --extract --keep-directory-symlink "$@"'
    for package in folder.glob("*.deb"):
        _output("sh", "-c", unpack, str(package), *(f"--exclude={path}" for path in UNUSED_FILES), cwd=root)

    commands = root / "usr/bin"
    (commands / "su").unlink()  # that of util-linux needs PAM
    (commands / "redis-server").symlink_to("redis-check-rdb")
    for program in root.glob("usr/lib/postgresql/*/bin/*"):
        (commands / program.name).symlink_to("/" / program.relative_to(root))
    for name in set(_output(str(commands / "busybox"), "--list").split()) - {one.name for one in commands.iterdir()}:
        (commands / name).symlink_to("busybox")
    (root / "tmp").mkdir()
    (root / "tmp").chmod(0o1777)
    (root / "run").mkdir(exist_ok=True)
    (root / "var").mkdir(exist_ok=True)
    (root / "var/run").symlink_to("../run")
    users = {"root": 0, "postgres": 70, "redis": 71}
    (root / "etc/passwd").write_text("".join(f"{name}:x:{uid}:{uid}::/:/bin/sh\n" for name, uid in users.items()))
    (root / "etc/group").write_text("".join(f"{name}:x:{uid}:\n" for name, uid in users.items()))
    shutil.copytree(ENTRYPOINTS, root / "entry")
    # busybox's shell prefers its own setpriv, which cannot change the user
    common = root / "entry/common"
    common.write_text(common.read_text().replace("exec setpriv", "exec /usr/bin/setpriv"))
    _output("tar", "-C", str(root), "-cf", str(archive), ".")
