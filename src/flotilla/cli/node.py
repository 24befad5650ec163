# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``/usr/lib/flotilla/node VERB``: the programs that only our own units, roles and fleetd run on a machine.

They take fleetctl's flags for reaching fleetd, and have its exit statuses. Nothing here is promised to users.
"""

from __future__ import annotations

import gc
import os
import sys

from ..client.flags import Flag, Options, Parser
from ..messages.errors import UsageError
from .fleetctl.commands import GLOBAL_FLAGS, NEUTRAL, Command
from .fleetctl.main import complete_options, guarded, report_errors

#: Targets are relative to the package of :class:`Command`.
VERBS = {
    "acme": Command(
        "...node.acme:acme",
        "obtain certificates from an ACME CA and renew them; runs on one machine for all proxies",
        "SERVICE FOLDER HOST...",
        (
            Flag("email", "", "contact address for the CA"),
            Flag("directory", "", "URL of the ACME directory (default: Let's Encrypt)"),
            Flag("authority", "", "CA certificate of the ACME server (default: the system's)"),
            Flag("dns", "", "lego's DNS provider, in place of the HTTP challenge"),
            Flag("dns-environment", "", "JSON file with the variables of that provider"),
            Flag("dns-resolvers", "", "the only DNS servers that lego asks, with commas between them"),
            Flag("lego-url", "", "release archive of lego (default: the machine's lego)"),
            Flag("lego-sha256", "", "checksum of that archive"),
            Flag("idle-in-shell", False, "until the next renewal be a shell, which needs next to no memory"),
        ),
    ),
    "floating": Command(
        "...node.floating:floating",
        "keep an address at a machine whose proxy works, by keepalived or by a hoster's command",
        "share|await|leave|release|hold [UNIT FILE]",
        (Flag("address", "", "the floating address"),),
    ),
    "from-git": Command(
        "...deploy.git:from_git",
        "deploy each new commit of a branch, and the last good one again if it fails; runs on one machine",
        "REPOSITORY PLAYBOOK SETTINGS STATE",
        (
            Flag("branch", "main", "the branch"),
            Flag("interval", 60.0, "seconds between two polls of the repository"),
        ),
    ),
    "deploy-commit": Command("...deploy.git_sandbox:deploy_from_input", "deploy what from-git has checked out"),
    "await-network": Command("...node.network:await_network", "wait until this machine reaches all others", "SECONDS"),
    "begin-run": Command("...node.job_runs:begin_run", "record that a scheduled job begins a run", "UNIT"),
    "build": Command("...deploy.build:build_from_input", "build the image that standard input describes and holds"),
    "fetch-image": Command("...node.image_transfer:fetch_image", "copy an image from a machine that has it", "NAME"),
    "kept-images": Command("...node.machine_request:kept_images", "list the images that stored releases need"),
    "machine-request": Command("...node.machine_request:machine_request", "answer the request on standard input"),
    "pool-new-volumes": Command(
        "...node.new_volumes:pool_new_volumes",
        "put volumes that no container has yet into the pool",
        "APPLICATION IMAGE USER VOLUME...",
    ),
    "unsaved-volumes": Command("...node.inventory:print_unsaved", "list the data that are in no backup"),
    "volume-archive": Command(
        "...node.volume_tasks:volume_archive",
        "write or read a volume as a tar archive",
        "export NAME | export-standby NAME APPLICATION | import NAME TOKEN",
    ),
}


def _describe_verbs() -> str:
    return "\n".join(f"node {name} {verb.arguments}\n    {verb.text}" for name, verb in sorted(VERBS.items()))


def _run(argv: list[str]) -> int:
    if not argv or "--help" in argv[:2]:
        print(_describe_verbs())
        return 0
    if argv[0] not in VERBS:
        raise UsageError(f"this machine does not know the verb {argv[0]!r}: if a unit names it, run site.yml")
    verb = VERBS[argv[0]]
    options = Options(GLOBAL_FLAGS + NEUTRAL + verb.flags)
    arguments = Parser(GLOBAL_FLAGS + verb.flags).parse(argv[1:], options, verb.interspersed)
    complete_options(options, os.environ, connects=False)  # to its own machine, never to the cluster of a folder
    return verb.run(options, arguments)


def main(argv: list[str]) -> int:
    """Run the verb that the first argument names, and return its exit status."""
    return guarded("node", lambda: report_errors("node", lambda: _run(argv)))


def entry() -> None:
    """Run the program, and exit."""
    gc.set_threshold(20_000)  # imports leave no garbage, and looking for it would take a tenth of their time
    status = main(sys.argv[1:])
    gc.freeze()  # Python would look through all its objects at the end
    sys.exit(status)
