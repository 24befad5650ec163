# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What people do on their own computers needs no root, and what messages and pages advise can be typed."""

import argparse
import os
import re
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from cryptography import x509
from support.commands import ROOT, done
from support.lab import changes

from flotilla.cli.fleetctl.commands import COMMANDS, GLOBAL_FLAGS
from flotilla.cli.flotilla.arguments import parser

NOBODY = 65534
# The user gets one capability, to read: Python and the checkout may be below /root.
AS_NOBODY = (
    *("setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "--no-new-privs"),
    *("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search", "--securebits=+no_setuid_fixup"),
)


@pytest.fixture
def home() -> Iterator[Path]:
    """A folder of the user who runs the tests, or in place of root of the user nobody."""
    with tempfile.TemporaryDirectory() as folder:
        if not os.geteuid():
            os.chown(folder, NOBODY, NOBODY)
        yield Path(folder)


def test_a_person_gets_a_certificate_as_the_readme_of_role_pki_says(home: Path) -> None:
    """The computer lacks the role's package, as a Mac does, and the user cannot install one."""
    plays = re.findall(r"```yaml\n(.*?)```", (ROOT / "roles/pki/README.md").read_text(), re.DOTALL)
    (home / "play.yml").write_text(next(play for play in plays if "hosts: localhost" in play))
    program = (*(() if os.geteuid() else AS_NOBODY), str(Path(sys.executable).with_name("ansible-playbook")))
    words = (*program, "play.yml", "-e", '{"pki_packages": ["not-installed"]}')
    settings = {"HOME": str(home), "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".collections"), "ANSIBLE_NOCOLOR": "1"}
    settings |= {"ANSIBLE_REMOTE_TMP": str(home / "tmp"), "XDG_CACHE_HOME": str(home / ".cache")}
    first, second = (done(*words, cwd=home, timeout=600, **settings)[0] for _ in range(2))
    assert (bool(changes(first)), changes(second)) == (True, 0)
    certificate = x509.load_pem_x509_certificate((home / "people/bob.crt").read_bytes())
    certificate.verify_directly_issued_by(
        x509.load_pem_x509_certificate((home / "people/fleet-api-ca.crt").read_bytes())
    )
    assert set(certificate.subject.rfc4514_string().split(",")) == {"CN=bob", "O=fleet:view"}
    key = (home / "people/bob.key").stat()
    assert (key.st_uid, key.st_mode & 0o777) == (home.stat().st_uid, 0o400)


def list_flags(command: str, words: argparse.ArgumentParser) -> Iterator[tuple[str, set[str]]]:
    """Yield each command of flotilla, such as "flotilla volume ls", with its flags."""
    yield command, set(words._option_string_actions)
    for action in words._actions:
        if isinstance(action, argparse._SubParsersAction):
            for verb, own in action.choices.items():
                yield from list_flags(f"{command} {verb}", own)


def test_flags_that_are_named_after_a_command_exist() -> None:
    shared = {"--help", *(f"--{flag.name}" for flag in GLOBAL_FLAGS)}
    known = dict(list_flags("flotilla", parser()))
    known |= {f"fleetctl {name}": {f"--{flag.name}" for flag in one.flags} for name, one in COMMANDS.items()}
    del known["flotilla"]
    commands = "|".join(sorted(known, key=len, reverse=True))
    # the flags that follow at once; after another word they may be those of a program in a container
    advice = re.compile(rf"\b({commands})((?: -[\w-]+(?:=\S+)?)+)")
    files = done("git", "ls-files", "README.md", "docs", "examples", "playbooks", "plugins", "roles", "src", timeout=60)
    paths = [
        path for name in files[0].split() if (path := ROOT / name).suffix in (".md", ".py", ".yml", ".yaml", ".j2")
    ]
    named = [
        (path.name, command, flag)
        for path in paths
        for command, flags in advice.findall(path.read_text())
        for flag in re.findall(r" (--[\w-]+)", flags)
    ]
    assert len(named) > 20
    assert [one for one in named if one[2] not in known[one[1]] | shared] == []
