# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``node from-git``: deploys each new commit of a branch, and the last good one again when that fails.

One runs for all machines. What it has deployed is written in the cluster, so that another machine goes on where this
one was lost. A playbook reaches this machine alone, and through its fleetd the whole cluster.
"""

from __future__ import annotations

import base64
import json
import os
import re
import shutil
import socket
import subprocess
import time
from collections.abc import Iterable, Mapping
from dataclasses import asdict, replace
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

from ..client.session import Session, tell
from ..common import protocol
from ..common.layout import installed
from ..common.lazy_dataclass import dataclass
from ..messages.errors import CtlError, UsageError, VersionError
from ..messages.releases import UNOBSERVED
from ..runtime.sd_notify import notify

#: In place of a playbook: the job deploys compose files or a folder of Quadlets itself.
COMPOSE, QUADLETS = "flotilla.cluster.compose", "flotilla.cluster.quadlets"
GIT_SECONDS = 600.0
OWN_FLEETD = " (unix:///run/fleet.sock)"  # whom a module has asked, which is no news
MOST = 500  # characters of one reason
MOST_TOLD = 1200  # characters of all that is wrong: systemd drops a message of more than 4 KiB
TASK_SECONDS = 3600  # a task that hangs must not keep the next commit waiting for ever
_FAILED = re.compile(r"fatal: \[[^\]]*\](?: -> [^:]*)?: (?:FAILED|UNREACHABLE)! => (\{.*\})$")
_ORIGIN = re.compile(r"Origin: (?:/var/(?:tmp|cache/[^/]+)/[^/]+/)?(\S+)")
_ERROR = re.compile(r"(?:ERROR! |\[ERROR\]: )(.+)")
_HINTS = {
    "certificate": "give the server's own authority in git_ca",
    "could not read Username": "give git_token",
    "Authentication failed": "give another git_token",
    "Permission denied": "allow the key of git_key to read it, or give another one",
    "Host key verification failed": "log in once to accept the new host key",
}
"""What to do about words of git and ssh."""


@dataclass(frozen=True)
class Record:
    """What the cluster knows of the branch. A version is ``COMMIT@SETTINGS``, "" for none."""

    good: str = ""
    """The version that came up last. With signers, the next one must have its commit in its history."""
    begun: str = ""
    """The version whose deployment has not ended: whoever finds that goes on with it."""
    failed: str = ""
    """The version that is not tried again."""
    reason: str = ""


def commit_of(version: str) -> str:
    return version.partition("@")[0]


def short(version: str) -> str:
    """Return the abbreviated commit of a version."""
    return commit_of(version)[:8]


def due(record: Record, head: str) -> str:
    """Return the version to deploy now; "" if there is nothing to do."""
    if head == record.failed:
        return record.begun and record.good
    # A branch that is set back to the good version is deployed again, which clears the reason.
    return head if record.begun or record.failed or head != record.good else ""


def after(record: Record, version: str, head: str, problem: str) -> Record:
    """Return the record after a version was deployed; ``problem`` is why it did not come up, or ""."""
    if version != head:  # it was to replace one that had failed
        end = f"could not be brought back: {problem}" if problem else "runs again"
        return replace(record, begun="", reason=f"{record.reason}; {short(version)} {end}")
    if not problem:
        return Record(good=version)
    return Record(record.good, begun=record.good if record.good != version else "", failed=version, reason=problem)


def read_record(text: str) -> Record:
    """Return the stored record. An unreadable one counts as empty, so the branch is deployed again."""
    try:
        return Record(**json.loads(text))
    except (ValueError, TypeError):
        return Record()


def why(lines: Iterable[str]) -> str:
    """Return the message of a playbook's last failed task, or of Ansible's refusal, from its output.

    The last words of a unit, which may be there too, are in this job's own journal.
    """
    failed = refused = place = last = ""
    for line in lines:
        last = line if line.strip() else last
        if match := _FAILED.match(line):
            try:
                result = json.loads(match[1])
                failed = str(result.get("msg") or match[1])
                if "non-zero return code" in failed:  # of a command, which may have said more
                    failed = (result.get("stderr_lines") or result.get("stdout_lines") or [failed])[-1]
            except ValueError:
                failed = match[1]
        elif not refused and (match := _ERROR.match(line)):
            refused = match[1]
        elif not place and (match := _ORIGIN.match(line)):
            place = f" ({match[1]})"
    return sentence(failed.partition("; its journal ends with:")[0].replace(OWN_FLEETD, "") or refused + place or last)


def sentence(text: str, most: int = MOST) -> str:
    """Return a text as one line of limited length, without a final full stop."""
    words = " ".join(text.split())
    return words.rstrip(".") if len(words) <= most else f"{words[: most - 3]}..."


class Repository:
    """A branch, and its files in a folder of this machine."""

    def __init__(self, url: str, branch: str, folder: Path, secrets: Mapping[str, Path]) -> None:
        """``secrets`` are files for git: key, known_hosts, authority, login, signers."""
        self.url = url
        self.branch = branch
        self.folder = folder
        self.has_signers = "signers" in secrets
        ssh = ["ssh", "-o BatchMode=yes", "-o StrictHostKeyChecking=yes", "-o ConnectTimeout=20"]
        ssh += [f"-o UserKnownHostsFile={secrets['known_hosts']}"] if "known_hosts" in secrets else []
        ssh += [f"-o IdentitiesOnly=yes -i {secrets['key']}"] if "key" in secrets else []
        self._environment = {**os.environ, "GIT_TERMINAL_PROMPT": "0", "GIT_SSH_COMMAND": " ".join(ssh)}
        # git's own helpers would write the file with the login
        options = {
            "authority": "http.sslCAInfo={}",
            "signers": "gpg.ssh.allowedSignersFile={}",
            "login": 'credential.helper=!f() {{ test "$1" = get && cat {}; }}; f',
        }
        self.options = [
            word for name, text in options.items() if name in secrets for word in ("-c", text.format(secrets[name]))
        ]

    def _git(self, *words: str, at: Path | None = None) -> str:
        """Raises CtlError with what git says."""
        try:
            done = subprocess.run(
                ["git", *self.options, *words],
                cwd=at,
                env=self._environment,
                capture_output=True,
                text=True,
                errors="replace",
                timeout=GIT_SECONDS,
                check=False,
            )
        except (OSError, subprocess.TimeoutExpired) as exc:
            raise CtlError(f"cannot read {self.url}: {exc}") from None
        if done.returncode:
            said = sentence(done.stderr or done.stdout) or f"git {words[0]} ended with {done.returncode}"
            hint = next(
                (f"; {hint}, and run from_git.yml again" for words, hint in _HINTS.items() if words in said), ""
            )
            raise CtlError(f"cannot read {self.url}: {said}{hint}")
        return done.stdout

    def head(self) -> str:
        """Return the id of the branch's newest commit. Raises CtlError if there is no branch of exactly that name."""
        wanted = f"refs/heads/{self.branch}"
        # ls-remote takes a pattern, which also matches every branch and tag whose name ends like it.
        # Only tabs and newlines separate its output: names may contain Unicode's other spaces and line breaks.
        for line in self._git("ls-remote", self.url, wanted).split("\n"):
            commit, _tab, ref = line.partition("\t")
            if ref == wanted:
                return commit
        raise CtlError(f"{self.url} has no branch {self.branch}")

    def check_out(self, commit: str) -> str:
        """Check a commit out into the folder; returns its subject."""
        self._git("init", "--quiet", at=self.folder)
        self._git("fetch", "--quiet", "--no-tags", self.url, f"refs/heads/{self.branch}", at=self.folder)
        try:
            self._git("cat-file", "-e", commit, at=self.folder)
        except CtlError:  # after a push by force; servers keep it for a while
            self._git("fetch", "--quiet", "--no-tags", self.url, commit, at=self.folder)
        self._git("checkout", "--quiet", "--force", "--detach", commit, "--", at=self.folder)
        self._git("clean", "--quiet", "-ffdx", at=self.folder)
        return self._git("log", "-1", "--format=%s", at=self.folder).strip()

    def is_trusted(self, commit: str) -> bool:
        """Whether an allowed signer has signed the commit; always true without signers."""
        # Otherwise git also accepts OpenPGP and X.509 signatures of every key in root's key rings.
        only_ssh = ("-c", "gpg.openpgp.program=false", "-c", "gpg.x509.program=false")
        try:
            if self.has_signers:
                self._git(*only_ssh, "verify-commit", commit, at=self.folder)
        except CtlError:
            return False
        return True

    def contains(self, commit: str, earlier: str) -> bool:
        """Whether ``earlier`` is the checked-out ``commit`` or one of its ancestors. The server need not have it."""
        return earlier in self._git("rev-list", commit, "--", at=self.folder).split()


class Deployer:
    """Brings versions of a repository to the cluster, and remembers there how that went."""

    def __init__(
        self, session: Session, repository: Repository, playbook: str, settings: Path, state: Path, rollback: str = ""
    ) -> None:
        """``settings`` is the file whose name tells its version, ``state`` the folder of the record.

        ``rollback`` is ``FROM..TO`` in abbreviated commits: the one step out of the signed history that is allowed.
        """
        self._rollback = rollback
        self._session = session
        self._repository = repository
        self._playbook = playbook
        self._settings = settings.name.partition("@")[2]
        self._state = state
        path = state / protocol.GIT_RECORD
        self.record = read_record(path.read_text() if path.is_file() else "")

    def _remember(self, record: Record) -> None:
        content = base64.b64encode(json.dumps(asdict(record), sort_keys=True).encode()).decode()
        name = f"{self._state.name}/{protocol.GIT_RECORD}"
        self._session.client.put_file({"name": name, "content": content, "mode": "0400", "versioned": False})
        self.record = record

    def look(self) -> None:
        """Deploy what is due. Raises CtlError when the repository or the cluster cannot be asked."""
        programs = ["git", *(["ansible-playbook"] if self._needs_ansible else [])]
        if missing := [name for name in programs if not shutil.which(name)]:
            raise CtlError(f"this machine lacks {' and '.join(missing)}: run from_git.yml again")
        head = f"{self._repository.head()}@{self._settings}"
        while version := due(self.record, head):
            commit = commit_of(version)
            title = self._repository.check_out(commit)
            refusal = self._refusal(commit)
            if refusal and version == head:
                # Nothing was changed, so the good version is deployed again only after an interrupted deployment.
                reason = f"commit {short(commit)} ({title[:60]}) {refusal}"
                tell(reason)
                self._remember(replace(self.record, failed=version, reason=reason))
                continue
            self._remember(replace(self.record, begun=version))
            tell(f"deploys {commit}: {title}")
            again = f"{self.record.reason}; deploys {short(commit)} again" if version != head else ""
            status = again or f"deploys commit {short(commit)}"
            notify(f"RELOADING=1\nERRNO={int(bool(again))}\nSTATUS={sentence(status, MOST_TOLD)}")
            problem = refusal or self._deploy(commit)
            if UNOBSERVED in problem:  # no fault of the commit: it stays due, and the last good one does not come back
                raise CtlError(f"commit {short(commit)}: {problem}")
            tell(f"{commit} {f'failed: {problem}' if problem else 'came up'}")
            if problem and version == head:
                problem = f"commit {short(commit)} ({title[:60]}) failed: {problem}"
            self._remember(after(self.record, version, head, problem))

    def _refusal(self, commit: str) -> str:
        """Return why the checked-out commit must not be deployed, or "" if it may.

        A signature stays valid for ever. Without the check of the history, anybody who can push could bring back any
        commit that was ever signed, on any branch.
        """
        if not self._repository.is_trusted(commit):
            return "is not signed with a key of git_signers"
        running = commit_of(self.record.good)
        if not self._repository.has_signers or not running or self._repository.contains(commit, running):
            return ""
        source, _dots, target = self._rollback.partition("..")
        if source and target and running.startswith(source) and commit.startswith(target):
            return ""
        return (
            f"is refused: it is older than commit {short(running)}, which runs, or from another history; push a signed"
            f" commit on top of {short(running)}, or run from_git.yml with"
            f" -e git_rollback={short(running)}..{short(commit)}"
        )

    def _deploy(self, commit: str) -> str:
        """Deploy the files that are checked out; returns why that failed, or ""."""
        if self._needs_ansible:
            return self._run_playbook()
        variables = json.loads((Path(os.environ["RUNTIME_DIRECTORY"]) / "variables.json").read_text())
        if self._playbook == QUADLETS:
            return self._start_quadlets(variables)
        from .git_sandbox import deploy_commit

        # VersionError and ForbiddenError are not the commit's fault: it stays due
        return sentence(deploy_commit(self._session, variables, self._repository.folder, commit))

    @property
    def _needs_ansible(self) -> bool:
        """Whether there is a playbook to run, or a folder of Quadlets with files that Ansible Vault has encrypted."""
        has_vault = "ANSIBLE_VAULT_PASSWORD_FILE" in os.environ
        return self._playbook != COMPOSE and (self._playbook != QUADLETS or has_vault)

    def _start_quadlets(self, variables: Mapping[str, Any]) -> str:
        folder = self._repository.folder / variables["quadlets"]
        if not folder.is_dir():
            return f"quadlets is '{variables['quadlets']}', which is no folder in the repository"
        words = ["fleetctl", "start", "--replace", f"--prune={variables['service_application']}", f"{folder}/"]
        # the exit status is judged below
        done = subprocess.run(words, capture_output=True, text=True, errors="replace", check=False)
        tell((done.stdout + done.stderr).rstrip())
        return (sentence(done.stderr) or f"fleetctl ended with {done.returncode}") if done.returncode else ""

    def _run_playbook(self) -> str:
        """Run the playbook with the files that are checked out; returns why it failed, or ""."""
        runtime = Path(os.environ["RUNTIME_DIRECTORY"])
        words = ["ansible-playbook", f"--inventory={runtime / 'inventory.json'}", self._playbook]
        words += [f"--extra-vars=@{runtime / 'variables.json'}"]
        options: dict[str, object] = {
            "NOCOLOR": 1,
            "DISPLAY_SKIPPED_HOSTS": 0,
            "NO_TARGET_SYSLOG": 1,
            "TASK_TIMEOUT": TASK_SECONDS,
        }
        options["HOST_PATTERN_MISMATCH"] = "error"  # else a play for other hosts does nothing, and succeeds
        lines = []
        with subprocess.Popen(
            words,
            cwd=self._repository.folder,
            env={**os.environ, **{f"ANSIBLE_{name}": str(value) for name, value in options.items()}},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        ) as process:
            assert process.stdout is not None
            for line in process.stdout:
                tell(line.rstrip())
                lines.append(line.rstrip())
        # one that was killed may have said nothing
        return (why(lines) or f"ansible-playbook ended with {process.returncode}") if process.returncode else ""


def prepare(settings: Mapping[str, Any], folder: Path) -> dict[str, Path]:
    """Write the files that git and Ansible read; returns their paths by their names in the settings."""
    host = {"ansible_connection": "local", "ansible_python_interpreter": installed().python}
    texts = {
        "inventory.json": json.dumps({"machines": {"hosts": {socket.gethostname(): host}}}),
        "variables.json": json.dumps(settings["variables"]),
        **settings["files"],
    }
    for name, text in texts.items():
        path = folder / name
        path.touch(mode=0o600)
        path.write_text(text)
    return {name: folder / name for name in settings["files"]}


def check_settings(settings: Mapping[str, Any]) -> None:
    """Raise VersionError unless from_git.yml of this protocol has written a job's settings."""
    if problem := protocol.judge_client(protocol.Version.parse(settings.get("version", "")), protocol.OURS):
        raise VersionError(problem)


def _say(problem: str, good: str) -> None:
    """fleetd asks a service that has reloaded what went wrong, and shows it as the reason in list-units.

    It may have restarted since it asked: what is wrong is told again and again.
    """
    if problem:
        notify("RELOADING=1")
    notify(f"READY=1\nERRNO={int(bool(problem))}\nSTATUS={sentence(problem or good, MOST_TOLD)}")


def from_git(session: Session, arguments: list[str]) -> int:
    if len(arguments) != 4:
        raise UsageError("give REPOSITORY, PLAYBOOK, SETTINGS and STATE")
    url, playbook, settings, state = arguments[0], arguments[1], Path(arguments[2]), Path(arguments[3])
    given = json.loads(settings.read_text())
    secrets = prepare(given, Path(os.environ["RUNTIME_DIRECTORY"]))
    if "vault" in secrets:
        os.environ["ANSIBLE_VAULT_PASSWORD_FILE"] = str(secrets["vault"])
    branch = session.options.text("branch")
    # containers that mount "." get the mode of this folder, so the private one is that above it
    (checkout := Path(mkdtemp(dir=os.environ.get("CACHE_DIRECTORY", "/var/tmp")), "checkout")).mkdir()
    repository = Repository(url, branch, checkout, secrets)
    deployer = Deployer(session, repository, playbook, settings, state, given.get("rollback", ""))
    known = deployer.record.reason
    is_ready = False
    while True:
        is_refused = False
        try:
            check_settings(given)
            deployer.look()
            problem = deployer.record.reason
        except CtlError as exc:
            is_refused = isinstance(exc, VersionError)
            problem = "; ".join(filter(None, (deployer.record.reason, str(exc))))
        if problem and problem != known and not is_ready:
            # who has just started it waits for that, and is told; the next start goes on
            notify(f"ERRNO=1\nSTATUS={sentence(problem, MOST_TOLD)}")
            raise CtlError(problem)
        if not is_ready:
            notify("READY=1")  # only what is up can reload, which is how a reason is told
            is_ready = True
        _say(problem, f"{branch} runs commit {short(deployer.record.good)}")
        time.sleep(session.options.seconds("interval"))
        if is_refused:
            raise CtlError(problem)  # systemd starts it again, with the program that the machine has by now
