# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Three machines deploy a repository by themselves: what works, what is broken, and while the one that does is lost."""

import json
import subprocess
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from support import docker_compose
from support.lab import MONITOR, Lab, unchanged, words
from support.restored import restore
from support.shared import shared
from support.signed_commits import SIGNERS, sign_commits
from support.wait import wait

HERE = Path(__file__).resolve().parent
PORT = 8070
COMPOSE = """
services:
  web:
    image: flotilla/busybox:1
    command: [sh, -c, "trap 'exit 0' TERM; echo $$TEXT >/www/index.html; httpd -f -p 8080 -h /www & wait"]
    environment: {{TEXT: "{text} ${{WORD}}"}}
    ports: ["{port}:8080"]
    healthcheck: {{test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:{checked}/"], interval: 1s, retries: 3}}
"""


NOTES = """
  notes:
    image: flotilla/busybox:1
    command: [sh, -c, "echo begun >>/data/notes; exec sleep infinity"]
    volumes: [notes:/data]
volumes: {notes: }
"""


def git(lab: Lab, *more: str) -> str:
    who = ("-c", "user.name=a", "-c", "user.email=a@example.org")
    done = subprocess.run(["git", *who, *more], cwd=lab.folder / "clone", check=True, capture_output=True, text=True)
    return done.stdout.strip()


def push(lab: Lab, text: str, checked: int = 8080, more: str = "") -> str:
    """A new version of the shop; the beginning of its commit."""
    (lab.folder / "clone/compose.yaml").write_text(COMPOSE.format(text=text, port=PORT, checked=checked) + more)
    git(lab, "add", ".")
    git(lab, "commit", "--quiet", f"--message=Say {text}")
    git(lab, "push", "--quiet", "origin", "main")
    return git(lab, "rev-parse", "HEAD")[:8]


def set_up(lab: Lab, **variables: object) -> str:
    url = f"git://{lab.gateway}/shop.git"
    given = {"service_compose_variables": {"WORD": "s3cret"}, "service_monitor": MONITOR}
    # Commits remove notes, and leave its data. One adds a service with the same image, which counts as a rename.
    given["service_accept_losses"] = ["service:notes", "data:shop_notes"]
    variables["git_signers"] = str(lab.folder / "clone" / SIGNERS)
    return lab.play(
        "from_git.yml", repository=url, compose="compose.yaml", git_interval=2, git_variables=given, **variables
    )


def job_of(lab: Lab) -> dict[str, str]:
    """What the cluster says of the job, {} while it says nothing."""
    rows = json.loads(lab.fleetctl("list-units --format=json"))
    return next((row for row in rows if row["unit"] == "deploy-shop.service"), {})


def says(lab: Lab, text: str) -> bool:
    return lab.get(PORT).strip() == f"{text} s3cret"


@shared
def lab(folder: Path) -> Iterator[Lab]:
    """Three machines that have deployed the first commit of a repository, which this machine serves."""
    served = folder / "served/shop.git"
    subprocess.run(["git", "init", "--quiet", "--bare", "--initial-branch=main", served], check=True)
    subprocess.run(["git", "clone", "--quiet", served, folder / "clone"], check=True)
    sign_commits(folder / "clone")
    with restore(folder) as made:
        options = ["--export-all", "--reuseaddr", f"--listen={made.gateway}", f"--base-path={served.parent}"]
        with subprocess.Popen(["git", "daemon", *options], stderr=subprocess.DEVNULL) as server:
            try:
                made.play(HERE / "docker_compose.yml", program=str(docker_compose.folder() / "docker-compose"))
                push(made, "one")
                made.on(made.hosts[0], f"flotilla access grant shop port={PORT}")
                set_up(made)
                yield made
            finally:
                server.terminate()


@pytest.fixture
def page(lab: Lab) -> str:
    """What the shop shows before the test, once no deployment is under way."""
    wait("the end of the last deployment", 300, lambda: job_of(lab)["active"] != "reloading")
    return wait("the page", 60, lambda: lab.get(PORT))


@pytest.mark.fresh
def test_what_is_pushed_is_deployed(lab: Lab) -> None:
    commit = git(lab, "rev-parse", "HEAD")[:8]
    assert says(lab, "one")
    assert f"main runs commit {commit}" in lab.on(lab.hosts[0], "fleetctl status deploy-shop")
    assert unchanged(set_up(lab))
    begun = time.monotonic()
    push(lab, "two")
    wait("the second version", 300, lambda: says(lab, "two"))
    print(f"{time.monotonic() - begun:.1f} s from the push to its page")


def test_a_version_that_fails_is_taken_back_and_the_reason_is_told(lab: Lab, page: str) -> None:
    commit = push(lab, "three", checked=9)
    # the first words of it come while the version before is deployed again
    reason = wait("why", 300, lambda: (told := job_of(lab).get("reason") or "").endswith("runs again") and told)
    assert reason.startswith(f"commit {commit} (Say three) failed: Release ")
    assert "was rolled back: Replica web-1" in reason
    assert lab.get(PORT) == page
    assert reason in lab.on(lab.hosts[1], "fleetctl list-units")


@pytest.mark.usefixtures("page")
def test_another_machine_goes_on_in_the_middle_of_a_deployment(lab: Lab) -> None:
    push(lab, "four")
    wait("a deployment", 60, lambda: job_of(lab)["active"] == "reloading", pause=0.2)
    lost = job_of(lab)["host"]
    lab.kill(lost)
    wait("the version that it had begun", 400, lambda: says(lab, "four"))
    push(lab, "five")
    wait("the next version", 400, lambda: says(lab, "five"))
    job = wait("an end without a reason", 120, lambda: (job := job_of(lab))["active"] == "active" and job)
    assert job["host"] != lost
    assert not job["reason"]
    lab.revive()


@pytest.mark.usefixtures("page")
def test_an_image_is_built_from_the_commit_and_reaches_all_machines(lab: Lab) -> None:
    web = {"build": ".", "command": "httpd -f -p 8080 -h /www", "ports": [f"{PORT}:8080"], "stop_grace_period": "1s"}
    (lab.folder / "clone/compose.yaml").write_text(json.dumps({"services": {"web": web}}))
    (lab.folder / "clone/Dockerfile").write_text("FROM flotilla/busybox:1\nRUN echo built >/www/index.html")
    git(lab, "add", ".")
    git(lab, "commit", "--quiet", "--message=Build")
    git(lab, "push", "--quiet")
    wait("the new page", 300, lambda: lab.get(PORT).strip() == "built")
    wait("all machines to have it", 90, lambda: all(lab.on_all("docker image ls --quiet shop-web").values()))


def test_a_service_that_comes_back_has_its_data(lab: Lab) -> None:
    """Though another machine has less to do by then, and the deployment asks none for volumes."""
    data = "/var/lib/docker/volumes/shop_notes/_data/notes"

    def begun() -> dict[str, int]:
        counts = {host: int(lab.on(host, f"cat {data} 2>/dev/null | wc -l")) for host in lab.hosts}
        return {host: count for host, count in counts.items() if count}

    push(lab, "five", more=NOTES)
    (home,) = wait("its first start", 300, begun)
    push(lab, "five")
    wait("its end", 300, lambda: "shop-notes" not in lab.on(home, "fleetctl list-unit-files"))
    unit = "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nMachineID=$(cat /etc/machine-id)"
    lab.on(
        home, f'for i in 1 2 3 4 5 6; do echo "{unit}" >/tmp/busy$i.service; done; fleetctl start /tmp/busy*.service'
    )
    push(lab, "five", more=NOTES)
    wait("its second start", 300, lambda: begun() == {home: 2})
    lab.on(home, "fleetctl destroy /tmp/busy*.service")


def test_a_commit_has_the_rights_of_a_deployer_and_waits_for_its_grant(lab: Lab, page: str) -> None:
    lab.on_all("mkdir -p /srv/others; echo WORD=canary >/srv/others/env")
    other = "\n  other: {image: 'flotilla/busybox:1', command: sleep infinity, stop_grace_period: 1s, %s}\n"
    (lab.folder / "clone/link").symlink_to("/srv/others/env")

    def has_failed(commit: str) -> bool:
        return f"commit {commit} " in (told := job_of(lab).get("reason") or "") and told.endswith("runs again")

    for key in ("env_file: /srv/others/env", "env_file: link"):
        commit = push(lab, "nothing", more=other % key)
        wait(key, 300, partial(has_failed, commit))
        assert lab.get(PORT) == page
    push(lab, "six", more=other % "cap_add: [NET_ADMIN]")
    wait("its refusal", 300, lambda: "needs cap_add=NET_ADMIN" in (job_of(lab).get("reason") or ""))
    assert lab.get(PORT) == page
    lab.on(lab.hosts[0], "flotilla access grant shop cap_add=NET_ADMIN")
    wait("the version that has waited", 300, lambda: says(lab, "six"))
    assert "git job on" in lab.on(lab.hosts[0], "flotilla audit -p shop")


def test_secrets_are_in_no_unit_or_log(lab: Lab) -> None:
    for host in lab.hosts:
        assert "s3cret" not in lab.on(host, "journalctl; fleetctl cat deploy-shop.service; ps axww")


@pytest.mark.destructive
def test_it_ends(lab: Lab, page: str) -> None:
    assert "changed=0" not in words(set_up(lab, git_state="absent")).rpartition("node-01 :")[2].partition("node-02")[0]
    assert not job_of(lab)
    assert "deploy-shop" not in lab.on(lab.hosts[0], "fleetctl list-files")
    assert lab.get(PORT) == page
