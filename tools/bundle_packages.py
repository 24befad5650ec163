# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The Debian packages of the bundle: pinning them in requirements/, and getting just those. All raise HostsError."""

import contextlib
import email
import hashlib
import re
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from localhosts import aptsources
from localhosts.image import debian_codename
from localhosts.plan import HostsError
from localhosts.system import run

#: Its C library is the oldest that hosts may have.
SUITE = "bookworm"
CACHE = Path.home() / ".cache/flotilla/bundle"
_LOCKS = Path(__file__).resolve().parents[1] / "requirements"
_KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"


class Package(NamedTuple):
    """``path`` is that in a Debian archive."""

    name: str
    version: str
    sha256: str
    path: str

    @property
    def source(self) -> str:
        return self.path.split("/")[-2]


def _sources() -> list[aptsources.Source]:
    codename = debian_codename()
    return aptsources.distribution(aptsources.parse(run(*aptsources.LIST)), codename, SUITE)


def read_lock(architecture: str) -> list[Package]:
    lines = (_LOCKS / f"bundle-{architecture}.lock").read_text().splitlines()
    return [Package(*line.split()) for line in lines if not line.startswith("#")]


def write_lock(architecture: str, wanted: Sequence[str]) -> None:
    """Pin the newest of these packages and of the libraries that they need, as apt has verified them."""
    with tempfile.TemporaryDirectory(prefix="bundle-") as name:
        state = Path(name)
        state.chmod(0o755)  # apt downloads as another user
        (state / "lists/partial").mkdir(parents=True)
        (state / "status").touch()
        (state / "sources.list").write_text(
            "".join(f"deb [signed-by={_KEYRING}] {one.uri} {one.suite} main\n" for one in _sources())
        )
        settings = {
            "APT::Architecture": architecture, "APT::Architectures::": architecture, "Acquire::Languages": "none",
            "Dir::State": state, "Dir::State::status": state / "status", "Dir::Cache": state,
            "Dir::Etc::sourcelist": state / "sources.list", "Dir::Etc::sourceparts": "-",
            "Dir::Etc::preferencesparts": "-",
        }  # fmt: skip
        options = [f"--option={key}={value}" for key, value in settings.items()]
        run("apt-get", *options, "--quiet", "--error-on=any", "update", timeout=600)
        planned = run("apt-get", *options, "--simulate", "--no-install-recommends", "install", "base-files", *wanted)
        versions = dict(re.findall(r"^Inst (\S+) \((\S+)", planned, re.MULTILINE))
        names = [
            one for one in versions if one in wanted or one.startswith(("lib", "zlib", "python3", "gcc-", "base-files"))
        ]
        shown = run("apt-cache", *options, "show", *(f"{one}={versions[one]}" for one in names))
    records = (email.message_from_string(text) for text in shown.strip().split("\n\n"))
    packages = {
        one["Package"]: " ".join(one[key] for key in ("Package", "Version", "SHA256", "Filename")) for one in records
    }
    head = "# Written by 'make bundle-lock': name, version, SHA-256 and path in a Debian archive"
    (_LOCKS / f"bundle-{architecture}.lock").write_text("\n".join([head, *sorted(packages.values()), ""]))


def _fetch(package: Package, archives: Sequence[str]) -> Path:
    path = CACHE / f"{package.sha256}.deb"
    if path.exists() and hashlib.sha256(path.read_bytes()).hexdigest() == package.sha256:
        return path
    for archive in sorted(archives, key=lambda one: ("security" in one) != package.path.startswith("pool/updates/")):
        path.unlink(missing_ok=True)
        # apt's own downloader knows the machine's proxies; another archive may have what this one lacks
        with contextlib.suppress(HostsError):
            helper = ("/usr/lib/apt/apt-helper", "--option=APT::Sandbox::User=root", "download-file")
            run(*helper, f"{archive.rstrip('/')}/{package.path}", str(path), f"SHA256:{package.sha256}", timeout=600)
            return path
    raise HostsError(
        f"no archive has {package.name} {package.version} with its checksum; Debian drops what an update has replaced:"
        " run 'make bundle-lock' for the newest packages, or give a snapshot of its archives with --archive"
    )


def fetch(packages: Sequence[Package], archives: Sequence[str]) -> list[Path]:
    """Return the verified files of packages, from the cache, these archives or the machine's own."""
    CACHE.mkdir(parents=True, exist_ok=True)
    tried = list(dict.fromkeys([*archives, *(one.uri for one in _sources())]))
    with ThreadPoolExecutor(4) as pool:
        return list(pool.map(lambda one: _fetch(one, tried), packages))
