# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The command line of ``flotilla``. Verbs and flags are docker compose's wherever it has them."""

from __future__ import annotations

import argparse
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache
from typing import Any, NoReturn

from ... import __version__
from ...messages.errors import UsageError
from ..fleetctl.commands import GLOBAL_FLAGS

#: The flags that say how to reach the cluster. They are fleetctl's, as are their variables and named clusters.
CONNECTION_FLAGS = tuple(flag for flag in GLOBAL_FLAGS if not flag.hidden and flag.name not in ("help", "version"))
_SHOWN_FLAGS = ("cluster", "access-key", "tunnel", "endpoint")

_EXAMPLES = """\
examples:
  flotilla init ADDRESS...        write the inventory of these machines, and a proposal for this folder's compose file
  flotilla up                     deploy the compose file of this folder
  flotilla ps                     where its replicas run
  flotilla logs -f web            what a service prints, from all machines
  flotilla rollback               return to the release before
  flotilla status                 what needs attention in the whole cluster
  flotilla --cluster=prod ls      the applications of a cluster that "fleetctl cluster add" has named

It reaches the cluster as fleetctl does, with the same flags and variables: see "fleetctl help"."""


class Parser(argparse.ArgumentParser):
    """Raises UsageError where argparse would exit, and keeps the lines of examples."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False)

    def error(self, message: str) -> NoReturn:
        raise UsageError(f"{message}\nRun '{self.prog} --help' for usage.")


def count(text: str) -> int:
    """Return a whole number that is not negative; argparse names this function in its error."""
    if not (text.isascii() and text.isdigit()):
        raise ValueError(text)
    return int(text)


def _add_common(parser: argparse.ArgumentParser, taken: str = "") -> None:
    """Add the flags that may stand before or after the verb, without the short names in ``taken``."""
    hidden = argparse.SUPPRESS  # as the default, so that a flag before the verb is not overwritten
    files = ["--file"] if "f" in taken else ["-f", "--file"]
    # argparse lets a verb's values replace those before the verb
    parser.add_argument(
        *files,
        dest="files" if parser.prog == "flotilla" else "more_files",
        action="append",
        default=hidden,
        metavar="FILE",
        help="compose file; several are merged",
    )
    for name, value_name, text in (
        ("env-file", "FILE", "variables for the compose file, in place of .env"),
        ("profile", "NAME", "deploy the services of this profile too"),
    ):
        own = f"{'more_' * (parser.prog != 'flotilla')}{name.replace('-', '_')}"
        parser.add_argument(f"--{name}", dest=own, action="append", default=hidden, metavar=value_name, help=text)
    parser.add_argument("-p", "--project-name", default=hidden, metavar="NAME", help="name of the application")
    for flag in CONNECTION_FLAGS:
        value: dict[str, Any] = {"action": "store_const", "const": "true"} if flag.default is False else {}
        text = flag.text if flag.name in _SHOWN_FLAGS and parser.prog == "flotilla" else hidden
        parser.add_argument(f"--{flag.name}", dest=flag.name, default=hidden, help=text, **value)


@cache
def _make_common(taken: str = "") -> Parser:
    """Return the parent of the verbs' parsers: to add its flags to each of them would take twice as long."""
    common = Parser(prog="flotilla COMMAND", add_help=False)
    _add_common(common, taken)
    return common


def _add_verb(verbs: Any, name: str, target: str, text: str, example: str) -> argparse.ArgumentParser:
    """Add a verb to what ``add_subparsers`` has returned."""
    own: argparse.ArgumentParser = verbs.add_parser(
        name,
        help=text,
        description=f"{text[0].upper()}{text[1:]}.",
        epilog=f"example:\n  flotilla {example}",
        parents=[_make_common("f" if name == "logs" else "")],
    )
    own.set_defaults(target=target)
    return own


def _add_format(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--format", choices=("table", "json"), default="table", help="json is for programs")


def _add_wait(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("-d", "--detach", action="store_true", help="return when it is up, without its verdict")
    parser.add_argument("--wait", action="store_true", help="wait for the whole watch, also if nothing is replaced")


def _add_release(parser: argparse.ArgumentParser, waits: bool = True) -> None:
    """Add the flags of the commands that make a release."""
    parser.add_argument("--dry-run", action="store_true", help="show what would change, and change nothing")
    if waits:
        _add_wait(parser)
    _add_format(parser)


def _add_losses(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--accept-loss",
        dest="accept_losses",
        action="append",
        default=[],
        metavar="NAME",
        help="go on although this is lost, such as protection:backup; repeatable",
    )


def _add_init(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("addresses", nargs="+", metavar="ADDRESS", help="[USER@]HOST[:PORT] for ssh; the user is root")


def _add_up(parser: argparse.ArgumentParser) -> None:
    _add_release(parser)
    parser.add_argument("--no-deps", action="store_true", help="leave the dependencies of named services as they are")
    _add_losses(parser)
    parser.add_argument(
        "--remove-orphans",
        dest="accept_losses",
        action="append_const",
        const="service",
        help="accept the loss of all services, also of those whose profile is off",
    )
    parser.add_argument(
        "--build", action="store_true", help="build images even if they are published, or their folders are unchanged"
    )
    parser.add_argument(
        "--pull", choices=("always", "missing", "never"), default="", help="when to ask registries for tags"
    )
    parser.add_argument("--wait-timeout", type=count, metavar="SECONDS", help="until the next replica is up (300)")
    parser.add_argument(
        "--monitor", type=count, metavar="SECONDS", help="to watch services without update_config.monitor (30)"
    )
    parser.add_argument("--no-rollback", action="store_true", help="leave a release that fails as it is")
    parser.add_argument(
        "--new-volumes", action="store_true", help="accept all losses of data: begin with empty volumes"
    )
    parser.add_argument(
        "--adopt", action="store_true", help="take it over, with its data, from docker compose on one of the machines"
    )
    parser.add_argument(
        "--allow-downtime", action="store_true", help="succeed although a replica still waits for its machine"
    )
    clone = parser.add_argument_group("clones")
    clone.add_argument(
        "--clone", metavar="APPLICATION", help="start with a copy of that one's data, and share nothing with it"
    )
    clone.add_argument("--time", default="", help="start with the data of then, as for 'restore'")
    clone.add_argument(
        "--from", dest="source", default="", metavar="COPY", help="backup, standby, or a name from 'volume ls'"
    )
    clone.add_argument(
        "--for", dest="lifetime", metavar="DURATION", help="remove it that long after its last release, such as 3d"
    )
    clone.add_argument("--host", default="", metavar="NAME", help="the host name at which it answers")
    clone.add_argument(
        "--allow",
        action="append",
        default=[],
        metavar="WHAT",
        help="internet, devices, socket, host-network, a path, or the name of a volume, network or service",
    )


def _add_index(parser: argparse.ArgumentParser, default: str = "one that runs") -> None:
    parser.add_argument("--index", type=count, default=0, metavar="N", help=f"which replica ({default})")


def _add_logs(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("-f", "--follow", action="store_true", help="go on printing what is added")
    parser.add_argument(
        "-n", "--tail", default="", metavar="N", help="lines of each service, or all (100; all with a time or pattern)"
    )
    parser.add_argument("--since", default="", metavar="TIME", help="such as 10m, today or 14:30")
    parser.add_argument("--until", default="", metavar="TIME")
    parser.add_argument("--grep", default="", metavar="PATTERN", help="only lines that match; (?i) ignores case")
    parser.add_argument("-t", "--timestamps", action="store_true", help="begin each line with its time")
    parser.add_argument("--no-log-prefix", action="store_true", help="leave the names of replicas out")
    parser.add_argument("--no-color", action="store_true", help=argparse.SUPPRESS)


def _add_cp(parser: argparse.ArgumentParser) -> None:
    _add_index(parser, "into all, and out of one that runs")
    parser.add_argument("-a", "--archive", action="store_true", help="keep the owners of files")
    parser.add_argument("source", metavar="SOURCE", help="a path, SERVICE:PATH, or - for a tar archive")
    parser.add_argument("destination", metavar="DESTINATION")


def _add_command(parser: argparse.ArgumentParser) -> None:
    """Add what exec and run have in common."""
    parser.add_argument("-T", "--no-tty", "--no-TTY", action="store_true", help="give the command no terminal")
    parser.add_argument("-i", "-t", "-it", dest="interactive", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("-e", "--env", action="append", default=[], metavar="NAME=VALUE", help="set a variable")
    parser.add_argument("-u", "--user", default="", help="user in the container")
    parser.add_argument("-w", "--workdir", default="", help="folder in the container")
    _add_index(parser)
    parser.add_argument("service", metavar="SERVICE")
    parser.add_argument("command", nargs=argparse.REMAINDER, metavar="COMMAND")


def _add_volume(parent: argparse.ArgumentParser) -> None:
    verbs = parent.add_subparsers(title="commands", metavar="COMMAND", dest="volume_verb", required=True)

    def verb(name: str, text: str, example: str, module: str = "volumes") -> argparse.ArgumentParser:
        own = _add_verb(verbs, name, f"{module}:{name}_command", text, f"volume {example}")
        if name != "ls":
            own.add_argument("--machine", default="", help="its machine, if several have a volume of that name")
        if name in ("rm", "cp"):
            own.add_argument("-y", "--yes", action="store_true", help="do not ask")
        return own

    _add_format(verb("ls", "list all data and copies, with what would be lost with their machines", "ls"))
    verb("inspect", "print what is known of volumes, as JSON", "inspect shop_data").add_argument(
        "names", nargs="+", metavar="VOLUME"
    )
    move = verb("move", "move a volume and its services to another machine", "move shop_data node-2")
    move.add_argument("name", metavar="VOLUME")
    move.add_argument("to", nargs="?", default="", metavar="MACHINE", help="default: the one with the fewest replicas")
    move.add_argument("--dry-run", action="store_true", help="show what would move and stop, and change nothing")
    move.add_argument("--cancel", action="store_true", help="end its move; it stays where it is")
    cp = verb("cp", "copy a folder or volume into a volume, or one out", "cp ./data shop_data:", "volume_copy")
    cp.add_argument("source", metavar="SOURCE", help="a folder, or VOLUME: with a colon")
    cp.add_argument("destination", metavar="DESTINATION", help="a new folder, or VOLUME:, whose data are set aside")
    verb("rm", "remove volumes with their data, after asking", "rm shop_data").add_argument(
        "names", nargs="+", metavar="VOLUME"
    )


def _add_backup(parser: argparse.ArgumentParser) -> None:
    verbs = parser.add_subparsers(title="commands", metavar="[COMMAND]", dest="backup_verb")
    ls = verbs.add_parser("ls", help="list the backups that its repository has", parents=[_make_common()])
    ls.set_defaults(target="backups:ls_command")
    _add_format(ls)


def _add_restore(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("volumes", nargs="*", metavar="VOLUME", help="default: all that the copy has")
    parser.add_argument(
        "--time",
        default="",
        help="such as 3h or '2026-12-20 10:00': that second for PostgreSQL, else the last backup by then",
    )
    parser.add_argument(
        "--from",
        dest="source",
        default="",
        metavar="COPY",
        help="backup, standby, or a name from 'volume ls' (default: backup; standby if data are lost and it is newer)",
    )
    parser.add_argument("--machine", default="", help="that of COPY, or the one for data whose own machine is away")
    parser.add_argument("--lost", action="store_true", help="all applications that have lost data or their machine")
    parser.add_argument("--dry-run", action="store_true", help="show what would be replaced, and change nothing")
    parser.add_argument("-y", "--yes", action="store_true", help="do not ask")


def _add_secret(parent: argparse.ArgumentParser) -> None:
    verbs = parent.add_subparsers(title="commands", metavar="COMMAND", dest="secret_verb", required=True)

    def verb(name: str, text: str, example: str) -> argparse.ArgumentParser:
        return _add_verb(verbs, name, f"secrets:{name}_command", text, f"secret {example}")

    store = verb("set", "set secrets, and deploy the services that use them anew", "set --generate DB_PASSWORD")
    store.add_argument("names", nargs="+", metavar="NAME[=VALUE]", help="a value is asked for, or read from the input")
    source = store.add_mutually_exclusive_group()
    source.add_argument("--generate", action="store_true", help="give a random value to those that have none")
    source.add_argument("--from-env", action="store_true", help="take the values from the environment or .env")
    source.add_argument("--previous", action="store_true", help="bring back the values that were replaced")
    _add_wait(store)
    _add_losses(store)
    _add_format(verb("ls", "list the secrets and who uses them, without their values", "ls"))
    remove = verb("rm", "remove secrets that nothing uses, after asking", "rm OLD_TOKEN")
    remove.add_argument("names", nargs="+", metavar="NAME")
    _add_losses(remove)
    remove.add_argument(
        "-y", "--yes", dest="accept_losses", action="append_const", const="secret", help="accept the loss of them all"
    )
    verb("export", "ask for a passphrase, and print all values as a file of Ansible Vault", "export >secrets.yml")


def _add_access(parent: argparse.ArgumentParser) -> None:
    verbs = parent.add_subparsers(title="commands", metavar="COMMAND", dest="access_verb", required=True)

    def verb(name: str, text: str, example: str) -> argparse.ArgumentParser:
        return _add_verb(verbs, name, f"access:{name}_command", text, f"access {example}")

    add = verb("add", "make a key, and print it once", "add ci --app staging --role deploy >ci.key")
    add.add_argument("name", metavar="NAME")
    add.add_argument("--role", choices=("view", "deploy", "admin"), required=True)
    add.add_argument(
        "--app", action="append", default=[], metavar="PATTERN", help="a name, or such as 'pr-*'; repeatable"
    )
    add.add_argument("--for", dest="lifetime", default="90d", metavar="DURATION", help="until it expires (90d)")
    add.add_argument("--grant", action="append", default=[], help="as 'access grant' does, for these applications")
    _add_format(verb("ls", "list the keys, grants and limits", "ls"))
    verb("rm", "remove keys, and end their streams", "rm ci").add_argument("names", nargs="+", metavar="NAME")
    grant = verb(
        "grant", "let the deployers of an application use more", "grant staging host=staging.example port=5432"
    )
    grant.add_argument("--remove", action="store_true", help="take these grants back")
    limit = verb("limit", "limit what each of some applications may take", "limit 'pr-*' memory=1g cpus=1 replicas=5")
    for own, name, text in (
        (grant, "GRANT", "a refused deployment names those that it needs"),
        (limit, "NAME=VALUE", "memory, cpus, replicas, or how many applications; 0 for no limit"),
    ):
        own.add_argument("application", metavar="APPLICATION", help="a name, or a pattern such as 'pr-*'")
        own.add_argument("words", nargs="+", metavar=name, help=text)


def _add_audit(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("-n", "--tail", type=count, default=100, metavar="N", help="the last entries (100); 0 for all")
    parser.add_argument("--since", default="", metavar="TIME", help="such as 10m, today or 14:30")
    _add_format(parser)


def _add_services(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("services", nargs="*", metavar="SERVICE", help="default: all")


def _add_down(parser: argparse.ArgumentParser) -> None:
    _add_release(parser, waits=False)
    parser.add_argument(
        "-v", "--volumes", action="store_true", help="also remove history, certificates and, after asking, volumes"
    )
    parser.add_argument("-y", "--yes", action="store_true", help="do not ask")


def _add_rollback(parser: argparse.ArgumentParser) -> None:
    _add_release(parser)
    _add_losses(parser)
    parser.add_argument("number", nargs="?", type=count, metavar="N", help="default: the one before")
    parser.add_argument("-y", "--yes", action="store_true", help="do not ask about migrations and secrets")


def _add_scale(parser: argparse.ArgumentParser) -> None:
    _add_release(parser)
    parser.add_argument("counts", nargs="+", metavar="SERVICE=N")


def _add_network(parser: argparse.ArgumentParser) -> None:
    text = "connect to each name that this service resolves, from its container"
    parser.add_argument("client", nargs="?", metavar="SERVICE", help=text)
    parser.add_argument(
        "name", nargs="?", metavar="NAME[:PORT]", help="only this one; the exit status tells whether it answers"
    )
    _add_format(parser)


def _add_verify(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("copy", nargs="?", choices=("standby", "backup"), help="default: all that it has")


def _add_port_forward(parser: argparse.ArgumentParser) -> None:
    _add_index(parser)
    parser.add_argument("service", metavar="SERVICE")
    parser.add_argument("ports", nargs="+", metavar="[LOCAL:]PORT", help="at 127.0.0.1; :PORT takes any free one")


def _add_run(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rm", action="store_true", help="accepted; the container is always removed")
    parser.add_argument("--entrypoint", help="in place of the image's")
    _add_command(parser)


def _add_config(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--format", choices=("yaml", "json"), default="yaml")
    parser.add_argument("-q", "--quiet", action="store_true", help="only check them")
    parser.add_argument("--services", action="store_true", help="only print the names of the services")


def _add_port(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("service", metavar="SERVICE")
    parser.add_argument("port", type=count, metavar="PORT")
    parser.add_argument("--protocol", choices=("tcp", "udp"), default="tcp")


def _add_stats(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--no-stream", action="store_true", help="show it once, also on a terminal")
    _add_format(parser)


def _add_machines(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("machines", nargs="+", metavar="MACHINE")


def _add_drain(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--keep-volumes", action="store_true", help="as for a reboot: services with data stop and wait")
    parser.add_argument("--dry-run", action="store_true", help="show what would not run, and change nothing")
    _add_machines(parser)


def _add_notify(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--test", action="store_true", help="send a message and a heartbeat from one machine")


def _add_web(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--no-browser", action="store_true", help="only print the address")
    parser.add_argument("--write", action="store_true", help="let the page roll back, restart and drain")


def _add_completion(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("shell", choices=("bash",))
    parser.add_argument("words", nargs=argparse.REMAINDER, help=argparse.SUPPRESS)


class _Verb:
    """A command. ``module`` runs it, its ``example`` begins with its name, and each of ``adders`` adds arguments."""

    def __init__(
        self, example: str, module: str, text: str, *adders: Callable[[argparse.ArgumentParser], None]
    ) -> None:
        self.name, self._example, self._module, self._text, self._adders = (
            example.split()[0],
            example,
            module,
            text,
            adders,
        )

    def add_to(self, verbs: Any) -> None:
        target = f"{self._module}:{self.name.replace('-', '_')}_command"
        own = _add_verb(verbs, self.name, target, self._text, self._example)
        for add in self._adders:
            add(own)


_VERBS = (
    _Verb(
        "init 192.0.2.11 192.0.2.12 192.0.2.13",
        "init",
        "write what this folder lacks for a cluster: inventory, standby, ignore rules",
        _add_init,
    ),
    _Verb(
        "up -f compose.yaml",
        "releases",
        "deploy the compose file as a new release, if anything has changed",
        _add_services,
        _add_up,
    ),
    _Verb("down -v", "releases", "remove the application; volumes, history and certificates stay", _add_down),
    _Verb("rollback 7", "releases", "return to an earlier release, or cancel the one being deployed", _add_rollback),
    _Verb("scale web=5", "releases", "change numbers of replicas, until the next up", _add_scale),
    _Verb("ps web", "show", "list the replicas, with their machines and states", _add_services, _add_format),
    _Verb("ls", "show", "list the applications of the cluster", _add_format),
    _Verb("history -p shop", "show", "list the application's kept releases, at most ten", _add_format),
    _Verb("network web db", "network", "show the links between machines, or why a name does not answer", _add_network),
    _Verb("volume ls", "volumes", "list, move, copy and remove volumes", _add_volume),
    _Verb("backup ls", "backups", "back up all data of the application now, or list its backups", _add_backup),
    _Verb(
        "restore --time yesterday",
        "backups",
        "give the application the data of a copy, and set its own aside",
        _add_restore,
    ),
    _Verb(
        "verify backup",
        "backups",
        "prove the standby copy and the newest backup by starting a clone of each",
        _add_verify,
    ),
    _Verb(
        "logs -f --grep=ERROR web", "logs", "print what services have written on any machine", _add_services, _add_logs
    ),
    _Verb("exec db psql -U shop", "commands", "run a command in a replica's container", _add_command),
    _Verb("cp db:/tmp/dump.sql .", "container_copy", "copy files into the containers of a service, or out", _add_cp),
    _Verb("port-forward db 5432", "port_forward", "reach a replica's port from this computer", _add_port_forward),
    _Verb("run --rm web ./manage.py check", "commands", "run a command in a new container of a service", _add_run),
    _Verb("restart web", "replicas", "restart replicas, one after the other", _add_services),
    _Verb("stop worker", "replicas", "stop replicas; they stay on their machines", _add_services),
    _Verb("start worker", "replicas", "start replicas that were stopped, or run a job now", _add_services),
    _Verb("pull web", "releases", "pull the images on all machines; the next up deploys them", _add_services),
    _Verb("secret set SMTP_PASSWORD", "secrets", "keep variables in the cluster, encrypted", _add_secret),
    _Verb("build web", "project", "build images on a machine; the next up deploys them", _add_services),
    _Verb("config -q", "project", "check the compose files, and print them as they are read", _add_config),
    _Verb("port web 8000", "show", "print the address at which a port of a service is published", _add_port),
    _Verb("stats web", "show", "show what services take, and how they answer", _add_services, _add_stats),
    _Verb("status", "show", "show machines, applications, and what needs attention", _add_format),
    _Verb("access ls", "access", "give keys to colleagues and CI, and grant and limit applications", _add_access),
    _Verb("audit -p shop", "access", "list who has done what, and who was refused", _add_audit),
    _Verb("drain node-2", "cluster", "move all replicas and volumes off machines, until undrain", _add_drain),
    _Verb("undrain node-2", "cluster", "use drained machines again", _add_machines),
    _Verb("notify --test", "cluster", "try whether alarms and the heartbeat arrive", _add_notify),
    _Verb("web --write", "web", "show the applications in this computer's browser", _add_web),
    _Verb(
        "completion bash",
        "completion",
        "print what makes a shell complete commands, flags and services",
        _add_completion,
    ),
)


def parser(only: Sequence[str] = ()) -> Parser:
    """Return the parser. In its result, ``target`` is the module and function that run the verb.

    :param only: the verbs that it has to know; by default all
    """
    main = Parser(prog="flotilla", description="Deploys and operates applications on a cluster.", epilog=_EXAMPLES)
    main.add_argument("-v", "--version", action="version", version=f"flotilla version {__version__}")
    _add_common(main)
    verbs = main.add_subparsers(title="commands", metavar="COMMAND", dest="verb")
    for verb in (one for one in _VERBS if one.name in only or not only):
        verb.add_to(verbs)
    return main


def parse(words: Sequence[str]) -> argparse.Namespace:
    """Return what a command line says. Raises UsageError."""
    # To add all verbs takes a fifth of a short command's time, and only help and errors list them.
    if "-h" not in words and "--help" not in words:
        with suppress(UsageError):  # it is raised again below
            return parser(only=words).parse_args(words)
    return parser().parse_args(words)
