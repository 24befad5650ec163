# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Each step of docs/database.md, from its own text. ``postgres:17`` is this Debian's version, and 18 conda-forge's."""

import os
import re
import shlex
import shutil
import subprocess
import tarfile
import time

from support import conda, docker_compose
from support import database_page as page
from support.lab import PROGRAMS
from support.road import images
from support.wait import wait

SECONDS = 600


def import_images(lab, folder):
    """Give a host the images that the page names, and return the major version of the old one."""
    servers, programs = images.pack_servers(), conda.install("postgresql=18")
    with tarfile.open(shutil.copy(servers, folder / "18.tar"), "a") as archive:
        (major,) = {match[1] for name in archive.getnames() if (match := re.search(r"/lib/postgresql/(\d+)/", name))}
        there = {os.path.normpath(f"/{name}") for name in archive.getnames()}
        for parent in programs.parents[1:-1][::-1]:
            if str(parent) not in there:  # docker refuses a path that comes twice
                archive.add(parent, recursive=False)
        archive.add(programs.parent)
    shared = [one for one in images.SERVERS["postgres:17"] if "/var/lib/postgresql" not in one]
    of_18 = ("ENV PG_MAJOR=18", "ENV PGDATA=/var/lib/postgresql/18/docker", "VOLUME /var/lib/postgresql")
    for name, path, signal, changes in (
        ("shop:1.4", servers, "SIGKILL", ('CMD ["sleep", "100000"]',)),
        ("postgres:17", servers, "SIGINT", (*images.SERVERS["postgres:17"], f"ENV PG_MAJOR={major}")),
        ("postgres:18", folder / "18.tar", "SIGINT", (*shared, *of_18, f"ENV PATH={programs}:/usr/bin")),
    ):
        importing = shlex.join(["docker", "import", *(f"--change={one}" for one in changes), "-", name])
        # docker 20.10 takes an image's STOPSIGNAL only from a container
        importing += f" && docker create --name=base --stop-signal={signal} {name}"
        importing += f" && docker commit base {name} && docker rm --volumes base"
        with path.open("rb") as archive:
            subprocess.run([*lab.ssh(lab.hosts[1]), importing], stdin=archive, check=True, timeout=SECONDS)
    (folder / "18.tar").unlink()
    return major


def test_each_step_of_the_page(shop, lab):
    major = import_images(lab, shop.folder)
    cluster = {"PATH": f"{PROGRAMS}:{docker_compose.path()}", "FLEETCTL_CLUSTER": f"{lab.folder}/pki/fleetctl.conf"}

    def follow(*commands):
        """Return what the commands have printed."""
        script = "\n".join(commands).replace("version:db:17", f"version:db:{major}")
        options = {"cwd": shop.folder, "env": os.environ | cluster, "stdin": subprocess.DEVNULL, "timeout": 2 * SECONDS}
        words = ["bash", "-e", "-o", "pipefail", "-c", script]
        done = subprocess.run(
            words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options
        )
        assert not done.returncode, done.stdout
        return done.stdout

    def ask(question, url='"$DATABASE_URL"'):
        """Return the database's answer to its client."""
        return shop.sh("web", f"psql -XqAt {url} -c {shlex.quote(question)} 2>&1 || :")

    def await_version(number):
        question = "SELECT current_setting('server_version_num')::int / 10000, count(*) FROM orders"
        wait(f"version {number} with its rows", 60, lambda: ask(question) == f"{number}|3", pause=1)

    shop.write({"compose.yaml": page.COMPOSE})
    begun = int(time.time())
    follow(*page.BRING_IN[:2])
    starts = lab.on_all(f"journalctl -o cat --since=@{begun} -u shop-db@1.service | grep -c '^Started ' || :")
    assert sum(map(int, starts.values())) == 1, "a stop during its first start leaves a database half made"
    follow(
        "flotilla exec -T db createdb -U shop elsewhere",
        "flotilla exec -T db psql -U shop elsewhere -c 'CREATE TABLE orders AS SELECT generate_series(1, 3)'",
        "flotilla exec -T db pg_dump -U shop -Fc elsewhere >shop.dump",
    )
    follow(*page.BRING_IN[2:])
    await_version(major)

    follow(*page.TAKE_OUT)
    assert "TABLE DATA public orders" in follow("flotilla exec -T db pg_restore --list <today.dump")

    first = shop.sh("web", 'echo "$DATABASE_URL"')
    follow(*page.CHANGE_PASSWORD)
    await_version(major)
    wait("the promise", SECONDS, lambda: shop.records()["shop_data"]["loses_no_commit"], pause=1)
    receivers = lab.on_all("docker ps --quiet --filter=name=flotilla-receiver | xargs -r docker inspect")
    password = re.search(r":(\w+)@", shop.sh("web", 'echo "$DATABASE_URL"'))[1]
    assert [password in text for text in receivers.values() if text] == [False]
    assert "password authentication failed" in ask("SELECT 1", shlex.quote(first))

    shop.write({"compose.yaml": page.edit(page.COMPOSE)})
    started = ask("SELECT pg_postmaster_start_time()")
    assert f"--accept-loss version:db:{major}" in shop.up(fails=True)
    assert re.search(r"PostgreSQL 18\.\d+ on", follow(*page.UPGRADE[:-1]))
    assert ask("SELECT pg_postmaster_start_time()") == started
    follow(page.UPGRADE[-1])
    await_version(18)
    wait("the promise", SECONDS, lambda: shop.records()["shop_data"]["loses_no_commit"], pause=1)

    (aside,) = shop.list_aside()
    follow(*(command.replace("shop_data.aside-TIME", aside) for command in page.GO_BACK))
    await_version(major)
