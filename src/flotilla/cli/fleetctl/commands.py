# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""All commands of fleetctl with their flags, for parsing, help and completion."""

from __future__ import annotations

from typing import NamedTuple

from ...client.flags import Flag, Options
from ...messages.errors import UsageError

ENVIRONMENT = "FLEETCTL_"  # what the names of variables with flags of all commands begin with

GLOBAL_FLAGS = (
    Flag("cluster", "", "the cluster, by its name in 'fleetctl cluster', or a file like those", completes="cluster"),
    Flag("endpoint", "unix:///var/run/fleet.sock", "where fleetd is: unix:///PATH or https://HOST:PORT"),
    Flag("access-key", "", "a key from 'flotilla access add', or a file with one", completes="file"),
    Flag("ca-file", "", "CA certificate of an https endpoint (default: the system's)", completes="file"),
    Flag("cert-file", "", "certificate to show to an https endpoint", completes="file"),
    Flag("key-file", "", "key of that certificate", completes="file"),
    Flag(
        "tunnel",
        "",
        "reach the endpoint, and machines, over ssh through HOST[:PORT], or the first of HOST,HOST... there",
    ),
    Flag("request-timeout", 10.0, "seconds to wait for an answer (0: as long as it takes)"),
    Flag("ssh-username", "", "user name for ssh (default: ssh's own, which is yours)"),
    Flag("ssh-options", "", "more options for ssh, such as '-i KEY'"),
    Flag("ssh-timeout", 10.0, "seconds to wait for a connection of ssh"),
    Flag("strict-host-key-checking", True, "ask about hosts whose key is not known (default: as ssh is configured)"),
    Flag("known-hosts-file", "", "file of known host keys (default: ssh's own)", completes="file"),
    Flag("debug", False, "show requests"),
    Flag("version", False, "print the version", short="v"),
    Flag("help", False, "print help", short="h"),
    # Of upstream, without effect here: its registry driver and what it called old names.
    Flag("driver", "API"),
    Flag("etcd-key-prefix", ""),
    Flag("etcd-keyfile", ""),
    Flag("etcd-certfile", ""),
    Flag("etcd-cafile", ""),
    Flag("experimental-api", True),
)

_SSH_PORT = Flag("ssh-port", 22, "port of ssh (default: as ssh is configured)")
_SSH = (Flag("ssh", False, "go over ssh, even if fleetd can ask the machine"), _SSH_PORT)
_BLOCK = (
    Flag("no-block", False, "do not wait until it is done"),
    Flag("block-attempts", 0, "wait for so many rounds of 2 s (0: until it is done, or cannot be)"),
)
_REPLACE = (
    Flag("replace", False, "replace the stored unit when the local file differs"),
    Flag("prune", "", "a name: destroy units that an earlier command with it has brought, and this one has not"),
    Flag("sign", False),
)
_FORMAT = Flag("format", "table", "table for people, json for programs", choices=("table", "json"))
_TABLE = (
    Flag("full", False, "do not shorten ids and hashes", short="l"),
    Flag("no-legend", False, "no line with column names"),
    _FORMAT,
)
_OUTPUTS = "short,short-iso,short-precise,short-monotonic,short-unix,cat,json,verbose,export,with-unit"
_WATCH = Flag("watch", False, "go on showing it as it changes", short="w")


class Command(NamedTuple):
    """One command: ``target`` is a relative module name and the function in it, loaded when run.

    ``example`` is shown by help. ``completes`` is what the shell offers for arguments, words apart by spaces:
    ``file``, ``machine``, ``command``, ``bash``, ``unit``, and kinds of units: ``launched`` (wanted so),
    ``unlaunched``, ``wanted`` (not inactive), ``placed`` (also as unit@machine).
    """

    target: str
    text: str
    arguments: str = ""
    flags: tuple[Flag, ...] = ()
    interspersed: bool = True
    example: str = ""
    completes: str = ""
    for_units: bool = False
    """Whether people write it into their own units, so that only ``fleetctl help COMMAND`` tells of it."""

    @property
    def hidden(self) -> bool:
        return not self.text or self.for_units

    def run(self, options: Options, arguments: list[str]) -> int:
        from contextlib import closing
        from importlib import import_module

        from ...client.session import Session

        module, _colon, function = self.target.partition(":")
        with closing(Session(options)) as session:
            return int(getattr(import_module(module, __package__), function)(session, arguments))


def _fields(default: str, more: str = "") -> Flag:
    also = f"; also {more}" if more else ""
    text = f"columns, separated by commas (default: {default}{also})"
    return Flag("fields", default, text, completes=f"{default},{more}".rstrip(","))


_UNITS = "UNIT..."
COMMANDS = {
    "announce": Command(
        "...node.announce:announce",
        "announce the address of a container on this machine while it is up; runs beside it",
        "SERVICE UNIT",
        (
            Flag("container", "", "name of the container; healthy, when it has a health check, or running"),
            Flag("port", 0, "port of the container; announced is the port of the machine that leads to it"),
            Flag("linger", 1.0, "seconds from withdrawing to the end, in which others are notified"),
            Flag("docker", "/var/run/docker.sock", "socket of the container engine", completes="file"),
        ),
        example="fleetctl announce --container=web-1 --port=80 web web@1.service",
        for_units=True,
    ),
    "cat": Command(
        ".show:cat", "print the content of a unit", "UNIT", example="fleetctl cat web@.service", completes="unit"
    ),
    "check": Command(
        ".check:check",
        "list what unit files written for CoreOS need that machines lack, and what to write instead; asks no cluster",
        "FILE|FOLDER...",
        (Flag("compat", False, "leave out what machines have with fleet_coreos_compat"),),
        example="fleetctl check --compat units/",
        completes="file",
    ),
    "cluster": Command(
        ".clusters:cluster",
        "list the clusters that have a name, or give one to what the flags lead to",
        "[add NAME]",
        example="fleetctl cluster add prod --tunnel=core-01,core-02",
    ),
    "completion": Command(
        ".complete:script",
        "print what makes a shell complete commands, flags, units and machines",
        "bash",
        example="source <(fleetctl completion bash)",
        completes="bash",
    ),
    "destroy": Command(
        ".change:destroy",
        "remove units from the cluster",
        _UNITS,
        _BLOCK,
        example="fleetctl destroy web@1 web@2",
        completes="unit",
    ),
    "drain": Command(
        ".machines:drain",
        "take all units off machines and place none there, until undrain",
        "MACHINE...",
        (*_BLOCK, Flag("keep-volumes", False, "move no volume, as for a reboot: units with data stop and wait")),
        example="fleetctl drain f2d1",
        completes="machine",
    ),
    "events": Command(
        ".events:events",
        "print what changes in the cluster, as it happens",
        "",
        (_FORMAT,),
        example="fleetctl events",
    ),
    "exec": Command(
        ".remote:execute",
        "open a shell in the container of a unit, or run a command there, over ssh",
        "UNIT[@MACHINE] [COMMAND...]",
        (
            Flag("interactive", False, "pass on standard input, which is always done; without -t, no terminal", "i"),
            Flag("tty", False, "give the command a terminal if there is one here (the default)", short="t"),
            Flag("no-tty", False, "give the command no terminal", short="T"),
            Flag("user", "", "run the command as this user of the container", short="u"),
            Flag("workdir", "", "run the command in this folder of the container", short="w"),
            Flag("env", "", "set a variable, as NAME=VALUE; may be repeated", short="e"),
            _SSH_PORT,
        ),
        interspersed=False,
        example="fleetctl exec web@2 -- sh",
        completes="placed",
    ),
    "explain": Command(
        ".explain:command",
        "explain why a unit is where it is, was moved or restarted, or is not placed",
        "UNIT",
        example="fleetctl explain web@2",
        completes="wanted",
    ),
    "fd-forward": Command(".remote:fd_forward", "", "SOCKET"),
    "follow": Command(
        "...node.follow:follow",
        "write a file of what is announced, by a template, and again whenever that changes",
        "TEMPLATE FILE",
        (
            Flag("check", "", "command that fails for a bad file, {} being its path: the old one stays then"),
            Flag("reload", "", "command to run when the file has changed"),
            Flag("once", False, "write it once; without etcd what is there stays, or nothing is announced"),
        ),
        example="fleetctl follow --reload=/usr/local/sbin/reload-proxy web.template web.cfg",
        for_units=True,
    ),
    "help": Command(
        "",
        "print help, for one command when it is named",
        "[COMMAND]",
        example="fleetctl help start",
        completes="command",
    ),
    "journal": Command(
        ".journal:journal",
        "print the journal of a unit, or of all replicas in order of time, from the machines that have them",
        "UNIT[@MACHINE]",
        (
            Flag("lines", 10, "number of lines (default: 10, or all with --since or --until)", short="n"),
            Flag("tail", 10, "the same as --lines"),
            Flag("since", "", "only lines from this time on: 10m, '2 hours ago', today, 14:30, 2026-03-01 14:30", "S"),
            Flag("until", "", "only lines up to this time", short="U"),
            Flag("follow", False, "go on printing what is added", short="f"),
            Flag("output", "short", "format, as journalctl knows them", short="o", completes=_OUTPUTS),
            Flag("no-pager", False),
            Flag("sudo", False, "over ssh: use sudo even if it asks for a password"),
            *_SSH,
        ),
        example="fleetctl journal -f web",
        completes="placed",
    ),
    "list-announced": Command(
        ".show:list_announced",
        "list where services answer",
        "",
        (_fields("service,unit,machine,address"), *_TABLE),
        example="fleetctl list-announced",
    ),
    "list-files": Command(
        ".show:list_files",
        "list the passwords and other files of units, without what is in them",
        "",
        (_fields("name,version"), *_TABLE),
        example="fleetctl list-files",
    ),
    "list-machines": Command(
        ".show:list_machines",
        "list the machines of the cluster",
        "",
        (_fields("machine,ip,metadata", "host,state"), *_TABLE, _WATCH),
        example="fleetctl list-machines --fields=machine,ip,state",
    ),
    "list-unit-files": Command(
        ".show:list_unit_files",
        "list the units that are stored in the cluster",
        "",
        (_fields("unit,hash,dstate,state,target", "host,global,desc,reason"), *_TABLE, _WATCH),
        example="fleetctl list-unit-files --fields=unit,dstate,state,target,reason",
    ),
    "list-units": Command(
        ".show:list_units",
        "list the state of units on machines, and what is not placed with the reason",
        "",
        (_fields("unit,machine,active,sub", "host,load,hash,reason"), *_TABLE, _WATCH),
        example="fleetctl list-units --watch",
    ),
    "load": Command(
        ".change:load",
        "place units on machines, without starting them",
        _UNITS,
        _REPLACE + _BLOCK,
        example="fleetctl load web@1.service",
        completes="file unit",
    ),
    "metadata": Command(
        ".machines:metadata",
        "show or change metadata of a machine; an empty value removes a key",
        "MACHINE [KEY=VALUE...]",
        _BLOCK,
        example="fleetctl metadata f2d1 disk=ssd rack=",
        completes="machine",
    ),
    "notices": Command(
        ".show:notices",
        "list what needs your attention in the whole cluster; exits with 1 if there is anything",
        "",
        (_fields("since,notice", "kind"), *_TABLE),
        example="fleetctl notices",
    ),
    "rebalance": Command(
        ".machines:rebalance",
        "show which moves would even out the machines, or ask for them",
        "",
        (
            Flag("most", 10, "no more moves than this, 1 to 1000"),
            Flag("apply", False, "make the moves; each stops its unit and starts it on the other machine"),
            *_BLOCK,
            _fields("unit,from,to"),
            *_TABLE,
        ),
        example="fleetctl rebalance --most=3 --apply",
    ),
    "restart": Command(
        ".restart:restart",
        "restart units where they are, one after the other",
        "UNIT[@MACHINE]...",
        (*_BLOCK[1:], *_SSH),
        example="fleetctl restart web@1 web@2",
        completes="launched",
    ),
    "ssh": Command(
        ".remote:ssh",
        "open a shell on a machine, or run a command there",
        "[MACHINE|UNIT] [COMMAND...]",
        (
            Flag("machine", "", "the machine, by its name, its address, or how its id begins", completes="machine"),
            Flag("unit", "", "the machine that has this unit", completes="placed"),
            Flag("forward-agent", False, "forward the agent of ssh", short="A"),
            _SSH_PORT,
        ),
        interspersed=False,
        example="fleetctl ssh web@1 uptime",
        completes="machine placed",
    ),
    "start": Command(
        ".change:start",
        "start units; those that the cluster does not know are read from their files here",
        _UNITS,
        _REPLACE + _BLOCK,
        example="fleetctl start web@1 web@2",
        completes="file unlaunched",
    ),
    "status": Command(
        ".remote:status",
        "print what systemctl status says, on the machines that have the units",
        "UNIT[@MACHINE]...",
        (_FORMAT, *_SSH, Flag("no-pager", False), Flag("full", False, short="l")),
        example="fleetctl status web@1 node-exporter.service@f2d1",
        completes="placed",
    ),
    "stop": Command(
        ".change:stop",
        "stop units; they stay on their machines",
        _UNITS,
        _BLOCK,
        example="fleetctl stop web@1",
        completes="launched",
    ),
    "submit": Command(
        ".change:submit",
        "store units in the cluster, without placing them",
        _UNITS,
        _REPLACE,
        example="fleetctl submit ./web@.service",
        completes="file",
    ),
    "top": Command(
        ".top:top",
        "show processor time and memory by machine and unit, on a terminal live",
        "",
        (_fields("unit,machine,cpu,memory", "host"), *_TABLE),
        example="fleetctl top",
    ),
    "undrain": Command(
        ".machines:undrain",
        "let drained machines be used again",
        "MACHINE...",
        _BLOCK,
        example="fleetctl undrain f2d1",
        completes="machine",
    ),
    "unload": Command(
        ".change:unload",
        "stop units and take them off their machines",
        _UNITS,
        _BLOCK,
        example="fleetctl unload web@1",
        completes="wanted",
    ),
    "verify": Command(".change:verify", "", "UNIT", _SSH),
    "version": Command("", "print the version", example="fleetctl version"),
    "__complete": Command(".complete:words", "", "POINT BREAKS LINE", interspersed=False),
}

# Flags that a command may look at although it does not take them.
NEUTRAL = (*_SSH, *_BLOCK, Flag("forward-agent", False))


def find_command(word: str) -> str:
    """The command that ``word`` names or begins."""
    if word in COMMANDS:
        return word
    matches = [name for name, command in COMMANDS.items() if name.startswith(word) and not command.hidden]
    if len(matches) == 1:
        return matches[0]
    text = f'unknown command "{word}" for "fleetctl"'
    if matches:
        text += "\n\nDid you mean this?\n" + "\n".join(f"\t{name}" for name in matches) + "\n"
    raise UsageError(text)
