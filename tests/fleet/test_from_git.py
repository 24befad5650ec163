# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What is deployed of a branch, and what becomes of a version that fails; a real git, and scripts as playbooks."""

import base64
import json
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from flotilla.common.protocol import OURS
from flotilla.deploy import git as from_git
from flotilla.deploy.git import Deployer, Record, Repository, after, due, prepare, read_record, why
from flotilla.messages.errors import CtlError, VersionError
from flotilla.messages.releases import UNOBSERVED

A, B = "a" * 40 + "@1", "b" * 40 + "@1"


@pytest.mark.parametrize(
    ("record", "head", "version"),
    [
        (Record(), A, A),
        (Record(good=A), A, ""),
        (Record(good=A), B, B),
        # its machine was lost meanwhile
        (Record(good=A, begun=B), B, B),
        # and somebody has set the branch back since
        (Record(good=A, begun=B), A, A),
        (Record(good=A, begun=A, failed=B), B, A),
        (Record(good=A, failed=B), B, ""),
        (Record(failed=B), B, ""),
        (Record(good=A, failed=B), "c@1", "c@1"),
        (Record(good=A, failed=B), A, A),
        # the same commit with other settings
        (Record(good=A), A.replace("@1", "@2"), A.replace("@1", "@2")),
    ],
)
def test_which_version_is_due(record: Record, head: str, version: str) -> None:
    assert due(record, head) == version


def test_a_version_that_fails_is_not_tried_again_and_the_last_good_one_is_brought_back() -> None:
    record = after(Record(good=A, begun=B), B, B, "no such image")
    assert due(record, B) == A
    record = after(record, A, B, "")
    assert (due(record, B), record.good, record.reason) == ("", A, "no such image; aaaaaaaa runs again")


def test_the_first_version_has_none_before_it() -> None:
    record = after(Record(begun=A), A, A, "no such image")
    assert due(record, A) == ""
    assert record.reason == "no such image"


def test_what_cannot_be_brought_back_is_told_once() -> None:
    record = after(after(Record(good=A, begun=B), B, B, "bad"), A, B, "worse")
    assert due(record, B) == ""
    assert record.reason.endswith("aaaaaaaa could not be brought back: worse")


def test_the_good_version_is_remembered_when_deploying_it_again_fails() -> None:
    """Otherwise any signed commit would be accepted after it."""
    record = after(Record(good=A, begun=A), A, A, "no network")
    assert (record.good, due(record, A)) == (A, "")


def test_a_record_that_cannot_be_read_is_none() -> None:
    assert read_record('{"good": "x@1"}') == Record(good="x@1")
    assert read_record("") == read_record("[]") == read_record('{"other": 1}') == Record()


def test_the_last_message_of_a_playbook_is_the_reason() -> None:
    unit = "Unit web@1.service\\nwas not started on core-01 (unix:///run/fleet.sock); its journal ends with:\\n  bye"
    said = [
        'fatal: [core-01]: FAILED! => {"changed": false, "msg": "Unit web@1.service failed"}',
        f'fatal: [core-01]: FAILED! => {{"msg": "{unit}"}}',
        "",
        "PLAY RECAP *****",
        "core-01   : ok=3    failed=1",
    ]
    assert why(said) == "Unit web@1.service was not started on core-01"
    assert why(["[ERROR]: the playbook: x.yml could not be found"]) == "the playbook: x.yml could not be found"
    said = [
        "[ERROR]: YAML parsing failed: Colons",
        "Origin: /var/tmp/tmpx18k/roles/a/tasks/main.yml:4:7",
        "",
        "1 - name: a",
    ]
    assert why(said) == "YAML parsing failed: Colons (roles/a/tasks/main.yml:4:7)"
    result = {"msg": "non-zero return code", "stderr_lines": ["still waiting", "Unit site.container fails"], "rc": 1}
    assert why([f"fatal: [core-01]: FAILED! => {json.dumps(result)}"]) == "Unit site.container fails"
    assert why(["Killed", ""]) == "Killed"


class Shop:
    """A repository with a branch, and the cluster that deploys it."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.stored: dict[str, str] = {}
        self.git("init", "--quiet", "--initial-branch=main")

    def git(self, *words: str) -> str:
        who = ("-c", "user.name=a", "-c", "user.email=a@example.org")
        done = subprocess.run(["git", *who, *words], cwd=self.folder, check=True, capture_output=True, text=True)
        return done.stdout.strip()

    def push(self, script: str, *options: str) -> str:
        (self.folder / "deploy.yml").write_text(script)
        self.git("add", ".")
        self.git("commit", "--quiet", "--allow-empty", f"--message=Run {script}", *options)
        return self.git("rev-parse", "HEAD")

    def put_file(self, file: dict[str, Any]) -> dict[str, Any]:
        self.stored[file["name"]] = base64.b64decode(file["content"]).decode()
        return file

    def machine(self, folder: Path, secrets: dict[str, Path] | None = None, rollback: str = "") -> Deployer:
        """One that has not deployed this before, and knows what the cluster knows."""
        state = folder / "shop-state"
        state.mkdir(parents=True)
        (folder / "files").mkdir()
        for name, text in self.stored.items():
            (state / Path(name).name).write_text(text)
        repository = Repository(str(self.folder), "main", folder / "files", secrets or {})
        session: Any = SimpleNamespace(client=self)
        return Deployer(session, repository, "deploy.yml", Path(f"settings@1{rollback}"), state, rollback)


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Shop:
    programs, runtime, folder = tmp_path / "bin", tmp_path / "run", tmp_path / "shop"
    for made in (programs, runtime, folder):
        made.mkdir()
    (programs / "ansible-playbook").write_text('#!/bin/sh\nexec sh "$2"\n')
    (programs / "ansible-playbook").chmod(0o755)
    monkeypatch.setenv("PATH", f"{programs}:{os.environ['PATH']}")
    monkeypatch.setenv("RUNTIME_DIRECTORY", str(runtime))
    monkeypatch.setattr(from_git, "notify", lambda _text: None)
    return Shop(folder)


@pytest.fixture
def deployed(tmp_path: Path) -> Callable[[], list[str]]:
    """What scripts have written so far."""
    return lambda: (tmp_path / "log").read_text().split()


def test_each_commit_is_deployed_once_also_by_another_machine(
    shop: Shop, tmp_path: Path, deployed: Callable[[], list[str]]
) -> None:
    log = f"echo %s >>{tmp_path}/log"
    first = shop.push(log % "one")
    machine = shop.machine(tmp_path / "first")
    machine.look()
    machine.look()
    assert deployed() == ["one"]
    assert json.loads(shop.stored["shop-state/record"])["good"] == f"{first}@1"
    bad = shop.push(f"{log % 'two'}; echo '[ERROR]: no such image'; exit 2")
    machine.look()
    assert deployed() == ["one", "two", "one"]
    machine = shop.machine(tmp_path / "second")
    machine.look()
    assert deployed() == ["one", "two", "one"]
    reason = machine.record.reason
    assert reason.startswith(f"commit {bad[:8]} (Run echo two")
    assert reason.endswith(f"failed: no such image; {first[:8]} runs again")
    shop.push(log % "three")
    machine.look()
    assert deployed()[3:] == ["three"]
    assert machine.record.reason == ""


def test_a_commit_that_could_not_be_observed_stays_and_is_judged_again(
    shop: Shop, tmp_path: Path, deployed: Callable[[], list[str]]
) -> None:
    shop.push(f"echo one >>{tmp_path}/log")
    (machine := shop.machine(tmp_path / "first")).look()
    silent = f"echo '[ERROR]: Release 2 of shop {UNOBSERVED}: no answer'; exit 2"
    commit = shop.push(f"echo two >>{tmp_path}/log; test -e {tmp_path}/back && exit; {silent}")
    with pytest.raises(CtlError, match="no answer"):
        machine.look()
    (tmp_path / "back").touch()
    machine.look()
    assert (deployed(), machine.record) == (["one", "two", "two"], Record(good=f"{commit}@1"))


def test_the_good_commit_comes_back_after_a_push_by_force(
    shop: Shop, tmp_path: Path, deployed: Callable[[], list[str]]
) -> None:
    shop.push(f"echo $ANSIBLE_HOST_PATTERN_MISMATCH >>{tmp_path}/log")
    shop.machine(tmp_path / "first").look()
    shop.push("exit 2", "--amend")
    shop.machine(tmp_path / "second").look()
    assert deployed() == ["error", "error"]


def test_a_job_that_has_moved_tells_at_once_what_was_wrong(
    shop: Shop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """systemd takes no notice of a reload before the service is up."""
    commit = shop.push("exit 2")
    shop.machine(tmp_path / "first").look()
    shop.machine(tmp_path / "second")
    settings = tmp_path / "settings@1"
    settings.write_text(json.dumps({"files": {}, "variables": {}, "version": OURS.text}))
    told: list[str] = []

    def notify(text: str) -> None:
        told.append(text)
        if "STATUS" in text:
            sys.exit()

    monkeypatch.setattr(from_git, "notify", notify)
    options = SimpleNamespace(text=lambda _name: "main", seconds=lambda _name: 1.0)
    session: Any = SimpleNamespace(client=shop, options=options)
    with pytest.raises(SystemExit):
        from_git.from_git(session, [str(shop.folder), "deploy.yml", str(settings), str(tmp_path / "second/shop-state")])
    assert told[:2] == ["READY=1", "RELOADING=1"]
    assert told[2].startswith(f"READY=1\nERRNO=1\nSTATUS=commit {commit[:8]}")


def test_a_machine_goes_on_with_what_another_has_begun(
    shop: Shop, tmp_path: Path, deployed: Callable[[], list[str]]
) -> None:
    shop.push(f"echo one >>{tmp_path}/log")
    shop.machine(tmp_path / "first").look()
    # a power cut in the middle of it
    stored = json.loads(shop.stored["shop-state/record"])
    shop.stored["shop-state/record"] = json.dumps({**stored, "begun": "b@1"})
    shop.machine(tmp_path / "second").look()
    assert deployed() == ["one", "one"]


def test_a_repository_that_cannot_be_read_says_nothing_about_a_version(shop: Shop, tmp_path: Path) -> None:
    machine = shop.machine(tmp_path / "first")
    with pytest.raises(CtlError, match=r"has no branch main"):
        machine.look()
    shop.push("true")
    machine.look()
    record = machine.record
    (shop.folder / ".git").rename(shop.folder / "away")
    with pytest.raises(CtlError, match=r"cannot read .*shop: .*not.* repository"):
        machine.look()
    assert machine.record == record


def test_a_refusal_of_the_server_names_the_variable_that_helps(shop: Shop, tmp_path: Path) -> None:
    program = tmp_path / "bin/git"
    program.write_text("#!/bin/sh\necho 'git@git.example: Permission denied (publickey).' >&2\nexit 128\n")
    program.chmod(0o755)
    with pytest.raises(CtlError, match=r"\(publickey\); allow the key of git_key .* run from_git.yml again$"):
        shop.machine(tmp_path / "first").look()


def test_a_machine_without_the_programs_decides_nothing(
    shop: Shop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.push("true")
    machine = shop.machine(tmp_path / "first")
    monkeypatch.setenv("PATH", "/nonexistent")
    with pytest.raises(CtlError, match=r"lacks git and ansible-playbook: run from_git.yml again"):
        machine.look()
    assert machine.record == Record()


def test_a_token_reaches_git_by_its_file(tmp_path: Path) -> None:
    files = {"login": "username=bot\npassword=t0p\n"}
    secrets = prepare({"files": files, "variables": {}}, tmp_path)
    words = Repository("", "main", tmp_path, secrets).options
    asked = {"input": "protocol=https\nhost=git.example\n\n", "capture_output": True, "text": True, "check": True}
    done = subprocess.run(["git", *words, "credential", "fill"], **asked)  # type: ignore[call-overload]
    assert "username=bot\npassword=t0p\n" in done.stdout


@pytest.mark.parametrize(
    "ref",
    [
        "refs/heads/feature/refs/heads/main",
        "refs/heads/main\u2028/refs/heads/main",
        "refs/changes/refs/heads/main",
        "refs/tags/refs/heads/main",
        "refs/tags/main",
    ],
)
def test_no_other_ref_is_taken_for_the_branch(
    shop: Shop, tmp_path: Path, deployed: Callable[[], list[str]], ref: str
) -> None:
    reviewed = shop.push(f"echo reviewed >>{tmp_path}/log")
    shop.git("update-ref", ref, shop.push(f"echo other >>{tmp_path}/log"))
    shop.git("update-ref", "refs/heads/main", reviewed)
    machine = shop.machine(tmp_path / "first")
    machine.look()
    shop.git("update-ref", "-d", "refs/heads/main")
    with pytest.raises(CtlError, match="has no branch main"):
        machine.look()
    assert deployed() == ["reviewed"]


def signing_key(path: Path) -> str:
    """Create an ssh key; return its line for a file of allowed signers."""
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(path)], check=True)
    return f"a@example.org {path.with_suffix('.pub').read_text()}"


@pytest.fixture
def signers(shop: Shop, tmp_path: Path) -> dict[str, Path]:
    """The secrets of a job that wants signed commits. The shop signs with an allowed key from now on."""
    secrets = prepare({"files": {"signers": signing_key(tmp_path / "key")}, "variables": {}}, tmp_path / "run")
    shop.git("config", "gpg.format", "ssh")
    shop.git("config", "user.signingkey", str(tmp_path / "key"))
    shop.git("config", "commit.gpgsign", "true")
    return secrets


def test_only_signed_commits_are_deployed_where_that_is_asked_for(
    shop: Shop, tmp_path: Path, signers: dict[str, Path], deployed: Callable[[], list[str]]
) -> None:
    assert signers["signers"].stat().st_mode & 0o777 == 0o600
    signing_key(tmp_path / "stranger")
    machine = shop.machine(tmp_path / "first", signers)
    for option in ("--no-gpg-sign", f"--gpg-sign={tmp_path / 'stranger'}"):
        shop.push(f"echo untrusted >>{tmp_path}/log", option)
        machine.look()
        assert "is not signed with a key of git_signers" in machine.record.reason
    shop.push(f"echo signed >>{tmp_path}/log")
    machine.look()
    assert (deployed(), machine.record.reason) == (["signed"], "")


def test_a_key_in_the_key_ring_of_root_is_no_signer(shop: Shop, tmp_path: Path, signers: dict[str, Path]) -> None:
    gpg = tmp_path / "bin/gpg"  # one that signs, and knows the key
    gpg.write_text(
        "#!/bin/sh\ncat >/dev/null\n"
        "case $* in *--verify*) printf '[GNUPG:] NEWSIG\\n[GNUPG:] GOODSIG 0123456789ABCDEF a\\n'; exit; esac\n"
        "printf '\\n[GNUPG:] SIG_CREATED \\n' >&2\n"
        "printf -- '-----BEGIN PGP SIGNATURE-----\\n-----END PGP SIGNATURE-----\\n'\n"
    )
    gpg.chmod(0o755)
    shop.git("config", "gpg.format", "openpgp")
    shop.git("verify-commit", shop.push("true"))
    machine = shop.machine(tmp_path / "first", signers)
    machine.look()
    assert "is not signed with a key of git_signers" in machine.record.reason


@pytest.mark.parametrize("diverged", [False, True])
def test_an_older_signed_commit_is_refused_on_every_machine_unless_asked(
    shop: Shop, tmp_path: Path, signers: dict[str, Path], deployed: Callable[[], list[str]], diverged: bool
) -> None:
    old = shop.push(f"echo old >>{tmp_path}/log")
    new = shop.push(f"echo new >>{tmp_path}/log")
    first = shop.machine(tmp_path / "first", signers)
    first.look()
    before = dict(shop.stored)
    shop.git("reset", "--hard", old)
    if diverged:
        old = shop.push(f"echo old >>{tmp_path}/log; true")
    # the next machine cannot fetch the commit that runs
    shop.git("reflog", "expire", "--expire=now", "--all")
    shop.git("prune")
    step = f"{new[:8]}..{old[:8]}"
    first.look()
    shop.stored = before
    for number, rollback in enumerate(("", f"{new[:8]}..0000000", f"0000000..{old[:8]}")):
        machine = shop.machine(tmp_path / str(number), signers, rollback)
        machine.look()
        assert machine.record.reason == first.record.reason
    assert first.record.reason.endswith(f"-e git_rollback={step}")
    assert deployed() == ["new"]
    machine = shop.machine(tmp_path / "asked", signers, step)
    machine.look()
    assert (deployed(), machine.record.reason) == (["new", "old"], "")


def test_a_refused_commit_does_not_leave_an_interrupted_deployment_half_done(
    shop: Shop, tmp_path: Path, signers: dict[str, Path], deployed: Callable[[], list[str]]
) -> None:
    good = shop.push(f"echo good >>{tmp_path}/log")
    shop.stored["shop-state/record"] = json.dumps({"good": f"{good}@1", "begun": B})
    shop.push("true", "--no-gpg-sign")
    shop.machine(tmp_path / "second", signers).look()
    assert deployed() == ["good"]


def test_a_commit_that_is_refused_for_versions_stays_due(
    shop: Shop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = [VersionError("machines differ"), None]

    def deploy(*_arguments: object) -> None:
        if error := answers.pop(0):
            raise error

    monkeypatch.setattr("flotilla.deploy.git_compose.deploy_compose", deploy)
    monkeypatch.setattr("site.main", lambda: None)
    (tmp_path / "run/variables.json").write_text('{"git_role": "admin"}')
    commit, machine = shop.push("any"), shop.machine(tmp_path / "first")
    machine._playbook = from_git.COMPOSE
    with pytest.raises(VersionError):
        machine.look()
    machine.look()
    assert machine.record == Record(good=f"{commit}@1")
