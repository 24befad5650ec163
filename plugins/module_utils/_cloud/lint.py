# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is wrong with a cloud-config, and the data that is left of it once it is read as it was meant.

Every rule of CoreOS's own validator is here, and those that it lacked. Pure: text or data in, findings and data out.
"""

from __future__ import annotations

import re
import typing as t
from urllib.parse import urlsplit

from . import schema, tree
from .schema import Key
from .tree import DocumentError, Node
from .walk import ERROR, INFO, WARNING, Finding, Walker, shown


class Checked(t.NamedTuple):
    """A document that was read: findings in the order of their lines, the data, keys with underscores, and where each
    key stood, by the paths of findings.
    """

    findings: list[Finding]
    data: dict[str, t.Any]
    nodes: t.Mapping[str, Node] = {}
    kind: str = "cloud-config"
    wrapping: tuple[str, ...] = ()

    @property
    def errors(self) -> list[Finding]:
        return [finding for finding in self.findings if finding.severity == ERROR]


# --- rules that look at more than one key -------------------------------------------------------------------------


_VARIABLE = re.compile(r"(\\?)\$(\{?)(public|private)_ipv(4|6)(\}?)")
#: A line of a unit file that systemd read until version 245, with the path of the included file.
INCLUDE = re.compile(r"(?m)^[ \t]*\.include[ \t]+(\S+)[ \t]*$\n?")
_URL = re.compile(r"https?://[^/\s?#]+(/\S*)?")
_SECRET_NAME = "PASSWORD|PASSWD|SECRET(?:_?KEY)?|API_?KEY|ACCESS_?KEY|(?<!CLUSTER[-_])TOKEN"
#: What stands where a secret will be, or names the file that holds it.
_NO_SECRET = (
    r"/(?:etc|home|media|mnt|opt|root|run|srv|tmp|usr|var)/|\\\$|(?:true|false|null|none)\b"
    r"|x{3,}|\*{3,}|\.{3}|your[-_]|(?:change|replace)[-_]?me"
)
_SECRETS = (
    (re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----"), "a private key"),
    (re.compile(rf"(?im)^[^#\n]*\b[A-Z0-9_]*(?:{_SECRET_NAME})[\"']?[ \t]*[=:][ \t]*[\"']?"
                rf"(?!{_NO_SECRET})[^\s\"'$%{{<`]{{4,}}"),
     "what looks like a password or token"),
    (re.compile(r"\bAKIA[0-9A-Z]{16}\b"), "an access key"),
)  # fmt: skip


class _Rules:
    """The rules, given the walker that has read a document."""

    def __init__(self, walker: Walker, data: dict[str, t.Any], neutral: bool) -> None:
        self.walker, self.data, self.neutral = walker, data, neutral
        self.say = walker.say
        self.coreos: dict[str, t.Any] = data.get("coreos", {})

    def run(self) -> None:
        self.names()
        self.sections()
        self.discovery()
        self.units()
        self.files()
        self.links()
        self.users()
        self.host()
        self.secrets()

    def entries(self, name: str) -> list[tuple[str, dict[str, t.Any]]]:
        """(path, entry) of a list of mappings."""
        holder, _dot, last = name.rpartition(".")
        items = (self.coreos if holder == "coreos" else self.data).get(last) or []
        return [(f"{name}[{number}]", entry) for number, entry in enumerate(items) if isinstance(entry, dict)]

    def names(self) -> None:
        """Every entry has a name, and no two have the same."""
        for listed, (what, key) in schema.NAMES.items():
            self._named(self.entries(listed), what, key)
        for path, unit in self.entries("coreos.units"):
            self._named(_drop_ins(path, unit), "drop-in", "name")

    def _named(self, entries: list[tuple[str, dict[str, t.Any]]], what: str, key: str) -> None:
        seen: dict[str, str] = {}
        for path, entry in entries:
            name = entry.get(key)
            if not name:
                if entry.get("mac") or entry.get("format") == "swap":
                    continue
                self.say("missing-name", ERROR, path, f"has no {key}, so it would be ignored; add one")
                continue
            if name in seen and entry.get("format") != "swap":
                rule = f"duplicate-{what}"
                line = self.walker.lines.get(seen[name], 0)
                before = f" on line {line}" if line else ""
                self.say(rule, ERROR, path, f"repeats {name} from {seen[name]}{before}; keep one")
            seen.setdefault(name, path)

    def sections(self) -> None:
        for name, section in schema.SECTIONS.items():
            if name in self.coreos and section.deprecated:
                self.say("deprecated", WARNING, f"coreos.{name}", section.deprecated)
        for name in ("etcd", "etcd2"):
            self._etcd(f"coreos.{name}", self.coreos.get(name) or {})

    def _etcd(self, path: str, etcd: dict[str, t.Any]) -> None:
        named = [
            key for key in ("discovery", "discovery_srv", "initial_cluster") if f"{path}.{key}" in self.walker.nodes
        ]
        ways = [key for key in named if str(etcd.get(key, "")).strip()]
        for key in [] if ways else named:
            self.say(
                "empty-value", ERROR, f"{path}.{key}",
                "is empty, so each machine would start a cluster of its own; fill it in, or remove the key if there is"
                " only one machine",
            )  # fmt: skip
        if len(ways) > 1:
            self.say(
                "exclusive-keys", ERROR, f"{path}.{ways[1]}",
                f"cannot be combined with {ways[0]}: etcd uses one bootstrap method; keep one of {', '.join(ways)}",
            )  # fmt: skip
        state = etcd.get("initial_cluster_state")
        if state not in (None, "", "new", "existing"):
            self.say(
                "invalid-value", ERROR, f"{path}.initial_cluster_state", f"is {shown(state)}; allowed: new, existing"
            )
        if state == "existing" and etcd.get("discovery"):
            self.say(
                "exclusive-keys", ERROR, f"{path}.initial_cluster_state",
                "is existing, but discovery is for new clusters only; remove one of them",
            )  # fmt: skip
        for one, other in (("cert_file", "key_file"), ("peer_cert_file", "peer_key_file")):
            if bool(etcd.get(one)) != bool(etcd.get(other)):
                there, missing = (one, other) if etcd.get(one) else (other, one)
                line = self.walker.lines.get(f"{path}.{there}", 0)
                message = f"is missing; {one} and {other} must be set together"
                self.say("missing-key", ERROR, f"{path}.{missing}", message, line)
        for key in etcd:
            if key.endswith(("_urls", "_cluster")) and re.search(r"https?://(?:[:/,]|$)", str(etcd[key])):
                self.say("empty-address", ERROR, f"{path}.{key}", f"is {shown(etcd[key])}, a URL without an address")

    def discovery(self) -> None:
        for name in ("etcd", "etcd2"):
            url = (self.coreos.get(name) or {}).get("discovery")
            path = f"coreos.{name}.discovery"
            if not url:
                continue
            if "<token>" in url:
                self.say("discovery-url", ERROR, path, f"is {shown(url)}: replace <token> with a real token")
            elif not _is_url(url):
                self.say(
                    "discovery-url", ERROR, path,
                    "is not a valid URL; use the one that the discovery service returned, such as"
                    " https://discovery.example.org/0123456789abcdef0123456789abcdef",
                )  # fmt: skip

    def units(self) -> None:
        for path, unit in self.entries("coreos.units"):
            name = unit.get("name") or ""
            stem, dot, suffix = name.rpartition(".")
            if name and (not dot or suffix not in schema.UNIT_SUFFIXES or not stem):
                self.say(
                    "unit-suffix", ERROR, f"{path}.name",
                    f"is {shown(name)}, which is not a valid unit name; it must end in one of ."
                    + ", .".join(schema.UNIT_SUFFIXES),
                )  # fmt: skip
            elif name and not re.fullmatch(r"[A-Za-z0-9:_.\\@-]+", name):
                self.say(
                    "unit-suffix", ERROR, f"{path}.name",
                    f"is {shown(name)}; unit names may contain only letters, digits and :-_.\\@",
                )  # fmt: skip
            self._unit(path, name, unit)

    def _unit(self, path: str, name: str, unit: dict[str, t.Any]) -> None:
        suffix = name.rpartition(".")[2]
        for inner, drop_in in _drop_ins(path, unit):
            self._unit_text(f"{inner}.content", drop_in.get("content"), name)
            if not drop_in.get("content"):
                self.say("missing-content", ERROR, inner, "has no content; add some, or remove the drop-in")
            if drop_in.get("name") and not re.fullmatch(r"[A-Za-z0-9:_.@-]+\.conf", drop_in["name"]):
                self.say(
                    "drop-in-name", ERROR, f"{inner}.name",
                    f"is {shown(drop_in['name'])}; drop-in names must end in .conf and contain only letters, digits"
                    " and :-_.@",
                )  # fmt: skip
        if unit.get("mask") and (unit.get("content") or unit.get("command") in ("start", "restart")):
            self.say("mask", WARNING, path, "is masked: its content is ignored and it cannot be started")
        if unit.get("enable") and suffix in schema.NETWORK_SUFFIXES:
            self.say("enable-network", WARNING, path, "is not a unit that can be enabled; networkd reads it anyway")
        owner = {
            section.unit: section_name
            for section_name, section in schema.SECTIONS.items()
            if not section.file or section_name in self.coreos
        }
        if unit.get("enable") and name in owner and not self.neutral:
            self.say(
                "enable-race", ERROR, f"{path}.enable",
                f"starts {name} at boot before cloud-config has applied coreos.{owner[name]}; remove it and use"
                " command: start instead",
            )  # fmt: skip
        if name in schema.GONE_UNITS and is_missing(self.data, unit):
            self.say(
                "missing-unit", WARNING, path,
                f"starts {name}, which neither this document nor any current system provides; remove it, or add its"
                " content",
            )  # fmt: skip
        self._unit_text(f"{path}.content", unit.get("content"), name)

    def _unit_text(self, path: str, content: str | None, name: str) -> None:
        self._includes(path, content or "")
        for line in INCLUDE.sub("", content or "").splitlines():
            if line.strip() and not line.lstrip().startswith(("#", ";")):
                if not line.lstrip().startswith("["):
                    self.say(
                        "unit-text",
                        ERROR,
                        path,
                        f"{name} has {shown(line)} before any [Section]; start with a section header",
                    )
                return

    def _includes(self, path: str, content: str) -> None:
        for included in INCLUDE.findall(content):
            self.say(
                "unit-include", ERROR, path,
                f"includes {included}, but systemd ignores .include since version 246; use a drop-in to change a unit"
                " of the system, or copy the included lines",
            )  # fmt: skip

    def files(self) -> None:
        for path, entry in self.entries("write_files"):
            where = entry.get("path") or ""
            if where:
                self._path(f"{path}.path", where)
            if where.startswith("/usr/") and not self.neutral:
                # a description may be for other systems; its renderer knows
                self.say("path-under-usr", ERROR, f"{path}.path",
                         f"is {where}; /usr is read-only on CoreOS and Flatcar; use /etc or /opt")  # fmt: skip
            if where.startswith(("/etc/systemd/system/", "/run/systemd/system/")):
                self._includes(f"{path}.content", entry.get("content") or "")
            if "content" not in entry and not self.neutral:
                self.say("missing-content", WARNING, path, "has no content, so an empty file is written")
            try:
                tree.decode_content(entry.get("content") or "", entry.get("encoding") or "")
            except DocumentError as error:
                self.say("undecodable-content", ERROR, f"{path}.content", error.message.removeprefix("content "))

    def links(self) -> None:
        """Paths of links, directories and downloads, and targets of links."""
        for listed in ("links", "directories", "downloads"):
            for path, entry in self.entries(listed):
                self._path(f"{path}.path", entry.get("path") or "/")
        for path, entry in self.entries("downloads"):
            if not (entry.get("url") and entry.get("sha256")):
                self.say("missing-content", ERROR, path, "needs both url and sha256; set them")
        for path, entry in self.entries("links"):
            if not entry.get("target"):
                self.say("missing-content", ERROR, path, "has no target; set the path that the link points to")

    def _path(self, path: str, where: str) -> None:
        if not where.startswith("/") or ".." in where.split("/") or "\0" in where or "\n" in where:
            self.say("file-path", ERROR, path, f"is {shown(where)}; give an absolute path without '..'")

    def users(self) -> None:
        for path, user in self.entries("users"):
            name = user.get("name") or ""
            if name and not re.fullmatch(r"[a-z_][a-z0-9_-]{0,31}", name):
                self.say(
                    "user-name", ERROR, f"{path}.name",
                    f"is {shown(name)}; give up to 32 lower-case letters, digits, '-' and '_'",
                )  # fmt: skip
            if user.get("passwd") and not user["passwd"].startswith(("$", "!", "*")):
                self.say(
                    "plain-password", ERROR, f"{path}.passwd",
                    "is not a password hash; create one with 'openssl passwd -6', or remove it and use an SSH key",
                )  # fmt: skip
            self._ssh_keys(f"{path}.ssh_authorized_keys", user.get("ssh_authorized_keys") or [])
        self._ssh_keys("ssh_authorized_keys", self.data.get("ssh_authorized_keys") or [])

    def _ssh_keys(self, path: str, keys: list[str]) -> None:
        seen = set()
        for number, key in enumerate(keys):
            inner = f"{path}[{number}]"
            words = key.split()
            body = next((word for word in words if word.startswith("AAAA")), "")
            if not body or "\n" in key.strip():
                self.say(
                    "ssh-key", ERROR, inner,
                    f"is {shown(key, 30)}; give one public key per entry, such as 'ssh-ed25519 AAAA… name'",
                )  # fmt: skip
            elif body in seen:
                self.say("duplicate-ssh-key", ERROR, inner, "is a duplicate key, which Ignition rejects; remove it")
            seen.add(body)

    def host(self) -> None:
        name = self.data.get("hostname")
        if name is None:
            return
        label = r"[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?"
        if not re.fullmatch(rf"{label}(\.{label})*", name):
            self.say(
                "hostname",
                ERROR,
                "hostname",
                f"is {shown(name)}; give letters, digits and '-', at most 63 between dots",
            )
        elif "." in name:
            self.say("hostname", WARNING, "hostname", f"is {shown(name)}; Flatcar truncates it at the first dot")

    def secrets(self) -> None:
        for path, key, value in _leaves(self.data, schema.DOCUMENT):
            if key is not None and key.secret and value:
                what = "a password hash" if path.endswith(".passwd") else "a password"
                severity = WARNING if path.endswith(".passwd") else ERROR
                self.say("secret", severity, path, _exposed(what))
                continue
            text = value
            if path.startswith("write_files[") and path.endswith(".content"):
                entry = self.data["write_files"][int(path[12 : path.index("]")])]
                try:
                    text = tree.decode_content(value, entry.get("encoding") or "").decode("utf-8", "replace")
                except DocumentError:
                    continue
            for pattern, what in _SECRETS:
                if pattern.search(text):
                    self.say("secret", ERROR, path, _exposed(what))
                    break


def _drop_ins(path: str, unit: t.Mapping[str, t.Any]) -> list[tuple[str, dict[str, t.Any]]]:
    return [(f"{path}.drop_ins[{number}]", one) for number, one in enumerate(unit.get("drop_ins") or [])]


def is_missing(data: t.Mapping[str, t.Any], unit: t.Mapping[str, t.Any]) -> bool:
    """Whether a unit is to be started and nothing in the data brings it: no content, no file, no package."""
    name = str(unit.get("name"))
    if (
        unit.get("content")
        or unit.get("mask")
        or not (unit.get("enable") or unit.get("command") in ("start", "restart"))
    ):
        return False
    files = [str(one.get("path")) for key in ("write_files", "links") for one in data.get(key) or ()]
    packages = [str(one) for one in data.get("packages") or ()]
    return not any(path.endswith(f"/{name}") for path in files) and not any(
        one.startswith(name.partition(".")[0]) for one in packages
    )


def secret_texts(data: t.Mapping[str, t.Any]) -> set[str]:
    """What nobody but the machine should see of checked data: passwords, and contents of files only for their owner."""
    secrets = {value for _path, key, value in _leaves(data, schema.DOCUMENT) if key is not None and key.secret}
    for entry in data.get("write_files", ()):
        # one that is wrong is none
        private = re.fullmatch("0?[0-7]?[0-7]00", str(entry.get("permissions", "")))
        secrets |= {str(entry.get("content", ""))} if private else set()
    return secrets - {""}


def _exposed(what: str) -> str:
    return (
        f"contains {what}: the cloud provider stores user-data, and anyone who can view the instance can read it, as"
        " can every process on the machine in many clouds; deliver the secret after boot, or set allow_secrets if only"
        " root on the machine can read the document"
    )


def _is_url(url: str) -> bool:
    if not _URL.fullmatch(url):
        return False
    try:
        parts = urlsplit(url)
        return bool(parts.hostname) and (parts.port is None or parts.port > 0)
    except ValueError:
        return False


def _leaves(value: t.Any, wanted: t.Any, path: str = "") -> t.Iterator[tuple[str, Key | None, str]]:
    """Every text of the data: its path, its key, and itself."""
    if isinstance(value, dict):
        for name, inner in value.items():
            known = wanted.get(name) if isinstance(wanted, t.Mapping) else None
            yield from _leaves(inner, known, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        known = wanted[0] if isinstance(wanted, list) else wanted
        for number, inner in enumerate(value):
            yield from _leaves(inner, known, f"{path}[{number}]")
    elif isinstance(value, str):
        yield path, wanted if isinstance(wanted, Key) else None, value


def _check_variables(walker: Walker, data: t.Any, known: t.Mapping[str, str] | None) -> None:
    """Address variables that stay what they are. ``known`` None: the machine's own agent will replace them."""
    for path, _key, text in _leaves(data, None):
        for escaped, open_, side, version, close in _VARIABLE.findall(text):
            name = f"{side}_ipv{version}"
            if escaped:
                continue
            if open_ and close:
                walker.say(
                    "braced-variable", WARNING, path, f"contains ${{{name}}}, which is not expanded; write ${name}"
                )
            elif known is not None and not known.get(name):
                message = f"contains ${name}, but that address is unknown and would be left empty; set it in addresses"
                walker.say("unresolved-variable", ERROR, path, message)


def substitute(data: t.Any, known: t.Mapping[str, str]) -> t.Any:
    """The data with addresses in place of their variables; ``\\$private_ipv4`` stays as ``$private_ipv4``."""

    def put(match: t.Match[str]) -> str:
        escaped, open_, side, version, close = match.groups()
        if open_ and close:
            return match.group(0)
        name = f"${side}_ipv{version}"
        return (name if escaped else known.get(name[1:], "")) + close

    return tree.replaced(data, _VARIABLE, put)


def check_tree(
    root: Node, *, neutral: bool = False, addresses: t.Mapping[str, str] | None = None, allow_secrets: bool = False
) -> Checked:
    """Apply every rule to a tree.

    :param neutral: keys that are beyond CoreOS are allowed, too
    :param addresses: values of ``$private_ipv4`` and so on; None leaves them to the machine
    """
    walker = Walker()
    wanted = {**schema.DOCUMENT, **(schema.EXTENSIONS if neutral else {})}
    data = walker.read(root, wanted, "") or {}
    _Rules(walker, data, neutral).run()
    _check_variables(walker, data, addresses)
    findings = walker.findings
    if allow_secrets:
        findings = [one._replace(severity=INFO) if one.rule == "secret" else one for one in findings]
    findings.sort(key=lambda one: (one.line, one.key, one.rule))
    return Checked(list(dict.fromkeys(findings)), data, walker.nodes)


def check_text(
    document: bytes, *, addresses: t.Mapping[str, str] | None = None, allow_secrets: bool = False
) -> Checked:
    """Apply every rule to a file of user-data. Never fails: what cannot be read is a finding."""
    try:
        unwrapped = tree.unwrap(document)
    except DocumentError as error:
        return Checked([_fatal(error)], {}, {}, "unknown")
    if unwrapped.kind in ("script", "ignition"):
        what = {
            "script": "a script, which runs as is",
            "ignition": "an Ignition configuration, which has no CoreOS keys",
        }
        note = Finding("kind", INFO, 1, "", f"is {what[unwrapped.kind]}; there is nothing to check")
        return Checked([note], {}, {}, unwrapped.kind, unwrapped.wrapping)
    try:
        checked = check_tree(tree.parse(unwrapped.text), addresses=addresses, allow_secrets=allow_secrets)
    except DocumentError as error:
        checked = Checked([_fatal(error)], {})
    if unwrapped.kind == "unknown":
        first = unwrapped.text.partition("\n")[0]
        message = f"begins with {shown(first, 30)}; its first line has to be {schema.HEADER}"
        checked.findings.insert(0, Finding("header", ERROR, 1, "", message))
    return checked._replace(kind=unwrapped.kind, wrapping=unwrapped.wrapping)


def check_data(config: t.Any, *, addresses: t.Mapping[str, str] | None = None, allow_secrets: bool = False) -> Checked:
    """Apply every rule to a description in the neutral model. Never fails."""
    try:
        return check_tree(tree.from_data(config), neutral=True, addresses=addresses, allow_secrets=allow_secrets)
    except DocumentError as error:
        return Checked([_fatal(error)], {})


def _fatal(error: DocumentError) -> Finding:
    return Finding(error.rule, ERROR, error.line, "", error.message)
