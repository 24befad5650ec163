# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Cloud-config as the module offers it: check, render, migrate. Pure."""

from __future__ import annotations

import hashlib
import json
import re
import textwrap
import typing as t
from pathlib import PurePosixPath

from . import entries, lint, schema, targets
from . import model as models
from . import render as renderers
from . import tree as trees
from .lint import Checked
from .model import Model
from .networks import network_problems
from .walk import ERROR, INFO, WARNING, Finding, shown

#: The one document that a place is given, by format.
MAIN = {"coreos": "user-data", "ignition": "config.ign", "cloud-init": "user-data"}


class Rendered(t.NamedTuple):
    """Documents by their file names, what is handed over, and all that was found."""

    documents: dict[str, str]
    payload: targets.Payload
    findings: list[Finding]
    model: Model


def _error(rule: str, key: str, message: str) -> Finding:
    """Of a description, which has no lines."""
    return Finding(rule, ERROR, 0, key, message)


def address_problems(addresses: t.Mapping[str, t.Any]) -> list[Finding]:
    """What is wrong with the values of the address variables."""
    findings = []
    for name, value in addresses.items():
        path = f"addresses.{name}"
        if name not in schema.VARIABLES:
            allowed = ", ".join(schema.VARIABLES)
            findings.append(_error("address", path, f"is not a cloud-config variable; allowed: {allowed}"))
        elif value and models.ip_version(str(value)) != int(name[-1]):
            findings.append(_error("address", path, f"is {shown(value)}; give an IPv{name[-1]} address"))
    return findings


def not_expressible(model: Model, data: t.Mapping[str, t.Any], format_: str) -> list[Finding]:
    """What a dialect cannot say, so that nothing is dropped without a word."""
    judges = {"coreos": _not_coreos, "ignition": _not_ignition, "cloud-init": _not_cloud_init}
    return [Finding("not-expressible", severity, 0, key, text) for severity, key, text in judges[format_](model, data)]


_Rest = tuple[str, str, str]  # severity, key and message
_EMPTY_RUN = "contains a path under /run, which is cleared after"


def _not_coreos(model: Model, data: t.Mapping[str, t.Any]) -> t.Iterator[_Rest]:
    for key in ("links", "directories", "filesystems", "groups", "packages", "downloads"):
        if data.get(key):
            yield ERROR, key, "is unsupported in a CoreOS cloud-config; render another format, or remove it"
    for number, file in enumerate(model.files):
        if file.path.startswith("/usr/"):
            where = f"write_files[{number}].path"
            yield ERROR, where, f"is {file.path}; /usr is read-only on CoreOS and Flatcar; use /etc or /opt"


def _runtime_units(model: Model, format_: str) -> t.Iterator[_Rest]:
    for number, unit in enumerate(model.units):
        if unit.runtime:
            yield INFO, f"coreos.units[{number}].runtime", f"is ignored by {format_}; the unit persists across reboots"


def _not_ignition(model: Model, data: t.Mapping[str, t.Any]) -> t.Iterator[_Rest]:
    yield from _runtime_units(model, "ignition")
    if data.get("packages"):
        yield ERROR, "packages", "is unsupported in Ignition, whose systems have no package manager; remove it"
    for number, unit in enumerate(model.units):
        if unit.command and unit.command not in ("start", "restart"):
            where = f"coreos.units[{number}].command"
            yield WARNING, where, f"is {unit.command}, which is ignored: Ignition runs before any unit starts"
    if any(file.path.startswith("/run/") for file in model.files):
        yield ERROR, "write_files", f"{_EMPTY_RUN} Ignition has run"
    if any(file.path.startswith("/usr/") for file in model.files):
        yield WARNING, "write_files", "contains a path under /usr, which is read-only on Flatcar; use /etc or /opt"


def _not_cloud_init(model: Model, data: t.Mapping[str, t.Any]) -> t.Iterator[_Rest]:
    yield from _runtime_units(model, "cloud-init")
    if model.downloads:
        yield ERROR, "downloads", "is unsupported in cloud-init; render the format ignition, or remove it"
    for number, unit in enumerate(data.get("coreos", {}).get("units", ())):
        if unit["name"] in schema.FLATCAR_UNITS and lint.is_missing(data, unit):
            message = f"starts {unit['name']}, which only Flatcar ships; remove it, or provide its content"
            yield WARNING, f"coreos.units[{number}]", message
    if any(file.path.startswith("/run/") for file in model.files):
        yield ERROR, "write_files", f"{_EMPTY_RUN} the first boot, and cloud-init writes it only then"


def network_place_problems(model: Model, request: Request) -> list[Finding]:
    """Interfaces that would not reach the machine: cloud-init takes none of them from user-data."""
    if request.format != "cloud-init" or not model.networks:
        return []
    target = targets.TARGETS[request.target]
    if not target.networks:
        message = (
            f"cannot be passed through {target.title}, so cloud-init would configure the network without it;"
            " use target nocloud, iso or config-drive, or format coreos or ignition, or rely on DHCP"
        )
        return [_error("not-expressible", "networks", message)]
    if request.target != "config-drive":
        return []
    message = "is unsupported on a config drive, where cloud-init picks its own interface names; use target iso"
    return [
        _error("not-expressible", f"networks[{number}].{key}", message)
        for number, one in enumerate(model.networks)
        for key in ("bond_mode", "vlan_id")
        if getattr(one, key)
    ]


def filesystem_problems(model: Model) -> list[Finding]:
    """What is wrong with file systems."""
    findings = []
    devices: dict[str, int] = {}
    for number, one in enumerate(model.filesystems):
        path = f"filesystems[{number}]"
        if not one.device.startswith("/dev/"):
            findings.append(_error("filesystem", f"{path}.device", f"is {one.device!r}; give a device under /dev"))
        first = devices.setdefault(one.device, number)
        if first != number:
            message = f"is {one.device}, which filesystems[{first}] already uses; keep one of them"
            findings.append(_error("filesystem", f"{path}.device", message))
    return findings


def path_problems(model: Model) -> list[Finding]:
    """Paths that the description gives to two things, of which a machine can have one."""
    named = [(one.path, f"links[{number}]") for number, one in enumerate(model.links)]
    links = dict(named)
    named += [(one.path, f"write_files[{number}]") for number, one in enumerate(model.files)]
    named += [(one.path, f"directories[{number}]") for number, one in enumerate(model.directories)]
    findings: list[Finding] = []
    seen: dict[str, str] = {}
    for path, key in named:
        if path in seen:
            message = f"is {path}, which {seen[path]} already uses; keep one of them"
            findings.append(_error("path-twice", f"{key}.path", message))
        seen.setdefault(path, key)
        # links are made last, where there is a directory by then
        above = next((str(one) for one in PurePosixPath(path).parents if str(one) in links), "")
        if above:
            message = f"is {path}, but {links[above]} makes {above} a symlink; use the link's target path"
            findings.append(_error("path-twice", f"{key}.path", message))
    return findings


def cluster_problems(data: t.Mapping[str, t.Any], units: t.Collection[str]) -> list[Finding]:
    """What of checked data would take a machine's part of the cluster down, as old documents do.

    :param units: those that the cluster's roles look after
    """
    coreos, places = data.get("coreos", {}), []
    for name, section in schema.SECTIONS.items():
        # of fleet's settings, those that lead it to another etcd
        keys = [key for key in coreos.get(name, ()) if name != "fleet" or key.startswith("etcd_")]
        if keys and section.unit in units:
            places.append((f"coreos.{name}", ", ".join(keys), section.unit))
    for number, unit in enumerate(coreos.get("units", ())):
        keys = [key for key in ("content", "drop_ins", "mask") if unit.get(key)]
        keys += ["command: stop"] if unit.get("command") == "stop" else []
        if keys and unit["name"] in units:
            places.append((f"coreos.units[{number}]", ", ".join(keys), unit["name"]))
    for number, file in enumerate(data.get("write_files", ())):
        belongs = re.fullmatch(r"/(?:etc|run)/systemd/system/([^/]+?)(?:\.d/[^/]+)?", file["path"])
        if belongs and belongs[1] in units:
            places.append((f"write_files[{number}]", file["path"], belongs[1]))
    return [
        Finding(
            "cluster-unit", ERROR, 0, path,
            f"changes {unit} ({keys}), which the cluster manages on this machine; remove that, and use the variables of"
            f" role {unit.partition('.')[0].rstrip('2')}",
        )
        for path, keys, unit in places
    ]  # fmt: skip


class Request(t.NamedTuple):
    """What to render. ``addresses`` None: the machine's agent puts them in, which only the format coreos knows."""

    format: str
    addresses: t.Mapping[str, str] | None = None
    target: str = "none"
    allow_secrets: bool = False
    stub_url: str = ""

    @property
    def known(self) -> t.Mapping[str, str] | None:
        """Addresses to put in; None leaves variables to an agent, which no other format has."""
        return {} if self.addresses is None and self.format != "coreos" else self.addresses


def render(config: t.Any, request: Request, extra_files: t.Sequence[t.Mapping[str, t.Any]] = ()) -> Rendered:
    """Check a description and render it.

    :param config: the neutral model's data
    :param extra_files: entries of ``write_files`` that may hold secrets
    :raises CloudConfigError: with all errors
    """
    return render_checked(
        lint.check_data(config, addresses=request.known, allow_secrets=request.allow_secrets), request, extra_files
    )


class CloudConfigError(Exception):
    """A description or document that cannot be rendered."""

    def __init__(self, findings: t.Sequence[Finding]) -> None:
        self.findings = list(findings)
        super().__init__("; ".join(finding.sentence() for finding in self.findings if finding.severity == ERROR))


def render_checked(
    checked: Checked,
    request: Request,
    extra_files: t.Sequence[t.Mapping[str, t.Any]] = (),
    document: bytes | None = None,
) -> Rendered:
    """Render what was checked already.

    :param document: what was checked; the format coreos keeps its comments
    :raises CloudConfigError: with all errors
    """
    addresses = request.known
    findings = [*checked.findings, *address_problems(addresses or {})]
    _stop(findings)
    data = checked.data if addresses is None else lint.substitute(checked.data, addresses)
    if extra_files:
        data = {**data, "write_files": [*data.get("write_files", ()), *extra_files]}
        more = lint.check_data({"write_files": data["write_files"]}, allow_secrets=True)
        findings += [one for one in more.errors if one not in findings]
        _stop(findings)
    try:
        model = models.build(data, addresses)
    except (TypeError, KeyError) as error:
        raise CloudConfigError([*findings, _error("missing-key", "", f"lacks the required key {error}")]) from error
    findings += not_expressible(model, data, request.format) + network_place_problems(model, request)
    findings += network_problems(model) + filesystem_problems(model) + path_problems(model)
    _stop(findings)
    documents = _documents(data, model, request, addresses is not None)
    name = MAIN[request.format]
    if document is not None and request.format == "coreos":
        text = trees.unwrap(document).text
        same = text if addresses is None else lint.substitute(text, addresses)
        if _same(lint.check_text(same.encode()), lint.check_text(documents[name].encode()).data):
            documents[name] = same
        elif trees.comments(text):
            findings.append(_rewritten(text))
    main = documents[name]
    if request.stub_url:
        try:
            main = targets.stub(request.format, request.stub_url, main)
        except ValueError as error:
            raise CloudConfigError([*findings, _error("stub-url", "stub_url", str(error))]) from error
        name = "stub"
        documents[name] = main
    handed, problem = targets.payload(name, main, targets.TARGETS[request.target], request.format != "ignition")
    if problem:
        findings.append(problem)
    _stop(findings)
    return Rendered(documents, handed, findings, model)


def _stop(findings: t.Sequence[Finding]) -> None:
    if any(finding.severity == ERROR for finding in findings):
        raise CloudConfigError(findings)


def _documents(data: dict[str, t.Any], model: Model, request: Request, resolved: bool) -> dict[str, str]:
    if request.format == "coreos":
        return {"user-data": renderers.coreos(data, model, resolved)}
    if request.format == "ignition":
        return {"config.ign": renderers.ignition(model)}
    return renderers.cloud_init(model)


# --- migration ----------------------------------------------------------------------------------------------------


class Migrated(t.NamedTuple):
    """An old document in today's spelling, and what was done to it."""

    document: str
    changes: list[dict[str, t.Any]]


_FIXED = ("hyphenated-key", "unquoted-octal", "unquoted-boolean", "enable-race", "duplicate-ssh-key", "header",
          "bare-colon")  # fmt: skip
#: Errors about keys that checked data lacks. Writing the data anew would drop these keys, and the errors with them.
_UNREAD = ("unknown-key", "misplaced-key", "wrong-type", "empty-value")
_STRATEGY = "coreos.update.reboot_strategy"


def migrate(document: bytes) -> Migrated:
    """Bring an article-style document to a spelling that CoreOS and Flatcar of any age read alike.

    Comments and layout stay, as single places are mended. Where that does not do, the document is written anew.

    :raises CloudConfigError: when it cannot be read, or writing it anew would lose keys
    """
    checked = lint.check_text(document)
    fatal = [one for one in checked.errors if not one.key and one.rule != "header"]
    if fatal or checked.kind in ("script", "ignition"):
        raise CloudConfigError(
            fatal or [Finding("kind", ERROR, 1, "", "is not a cloud-config; there is nothing to migrate")]
        )
    text = trees.unwrap(document).text
    data = _repaired(checked)
    unread = [one for one in checked.errors if one.rule in _UNREAD]
    found = [one for one in checked.findings if one.rule in _FIXED]
    strategy = _replace_best_effort(data)
    if strategy:
        message = f"was best-effort, which no longer exists; it is now {strategy}, which it meant for this document"
        found.append(Finding("invalid-value", INFO, checked.nodes[_STRATEGY].line, _STRATEGY, message))
    migrations = entries.migrate(data, [one.key for one in unread])
    found += [Finding(one.rule, INFO, checked.nodes[one.path].line, one.path, one.message) for one in migrations]
    edits = _edits(text, checked)
    if strategy:
        edits[checked.nodes[_STRATEGY].span] = strategy
    replaced = dict(_entry_edit(text, checked.nodes[one.path], one.entry) for one in migrations)
    edited = _edited(text, edits, replaced)
    if any(one.rule == "header" for one in checked.findings):
        edited = f"{schema.HEADER}\n{edited}"
    changes = [_change(one) for one in found]
    if checked.wrapping:
        changes.insert(
            0, {"rule": "wrapping", "line": 0, "key": "", "message": f"was unpacked: {', '.join(checked.wrapping)}"}
        )
    if not _same(lint.check_text(edited.encode("utf-8", "surrogatepass")), data):
        _stop(unread)
        edited = renderers.coreos(data, models.build({}), resolved=False)
        changes.append(_change(_rewritten(text)))
    elif lost := _comments_within(text, replaced):
        message = f"had entries replaced; comments were lost on line {', '.join(map(str, lost))}"
        changes.append(_change(Finding("rewritten", WARNING, 0, "", message)))
    return Migrated(edited, changes)


def _change(finding: Finding) -> dict[str, t.Any]:
    return {key: value for key, value in finding._asdict().items() if key != "severity"}


def _replace_best_effort(data: dict[str, t.Any]) -> str:
    """Replace the reboot strategy best-effort in the data, and return the new one; "" if there is nothing to replace.

    It meant etcd-lock on a machine that runs etcd, and reboot on any other.
    """
    coreos = data.get("coreos", {})
    if coreos.get("update", {}).get("reboot_strategy") != "best-effort":
        return ""
    units = [unit.get("name") for unit in coreos.get("units", ()) if not unit.get("mask")]
    configured = "etcd" in coreos or "etcd2" in coreos or coreos.get("locksmith", {}).get("endpoint")
    has_etcd = configured or {"etcd.service", "etcd2.service", "etcd-member.service"}.intersection(units)
    strategy = coreos["update"]["reboot_strategy"] = "etcd-lock" if has_etcd else "reboot"
    return strategy


def _same(checked: Checked, data: t.Mapping[str, t.Any]) -> bool:
    """Whether a text says what the data does, in today's spelling."""
    return _without_false(checked.data) == _without_false(data) and not any(
        one.rule in _FIXED for one in checked.findings
    )


def _without_false(value: t.Any) -> t.Any:
    """Data without what is false, which is the same to all readers as what is not there."""
    if isinstance(value, dict):
        return {key: _without_false(item) for key, item in value.items() if item is not False}
    return [_without_false(item) for item in value] if isinstance(value, list) else value


def _rewritten(text: str) -> Finding:
    """What is told when a document was written anew."""
    lines = ", ".join(map(str, trees.comments(text)))
    lost = f"; comments were lost on line {lines}" if lines else ""
    return Finding("rewritten", WARNING, 0, "", f"was rewritten from scratch{lost}")


def _repaired(checked: Checked) -> dict[str, t.Any]:
    """The data with what can be mended mended."""
    data: dict[str, t.Any] = json.loads(json.dumps(checked.data))
    races = {one.key for one in checked.findings if one.rule == "enable-race"}
    for number, unit in enumerate(data.get("coreos", {}).get("units", ())):
        if f"coreos.units[{number}].enable" in races:
            unit.pop("enable", None)
            unit.setdefault("command", "start")
    for entry in data.get("write_files", ()):
        permissions = entry.get("permissions")
        if permissions and not permissions.startswith("0"):
            entry["permissions"] = f"0{permissions}"
    for holder in (data, *data.get("users", ())):
        keys = holder.get("ssh_authorized_keys")
        if keys:
            unique: dict[str, str] = {}
            for key in keys:
                unique.setdefault(next((word for word in key.split() if word.startswith("AAAA")), key), key)
            holder["ssh_authorized_keys"] = list(unique.values())
    return data


#: New texts, by the start and end of what they replace.
_Edits = dict[tuple[int, int], str]


def _edited(text: str, values: _Edits, whole_entries: _Edits) -> str:
    """Return the text with the edits made; whether that was enough is seen by reading it again."""
    outside = {
        span: new for span, new in values.items() if not any(start <= span[0] < end for start, end in whole_entries)
    }
    for (start, end), new in sorted({**outside, **whole_entries}.items(), reverse=True):
        text = text[:start] + new + text[end:]
    return text


def _entry_edit(text: str, node: trees.Node, entry: entries.Entry | None) -> tuple[tuple[int, int], str]:
    """Return the edit that puts an entry in the place of a list's item, or removes the item if it is None."""
    # up to the end of its last line; a block of text includes the newline already
    start, end = node.span
    first, last = text.rfind("\n", 0, start) + 1, text.find("\n", end - 1) + 1 or len(text)
    indent = " " * (start - first - len(text[first:start].lstrip(" ")))
    return (first, last), textwrap.indent(renderers.to_yaml([entry]), indent) if entry else ""


def _comments_within(text: str, edits: _Edits) -> list[int]:
    """Return the numbers of the lines whose comments these edits remove."""
    lines = [range(text.count("\n", 0, start) + 1, text.count("\n", 0, end - 1) + 2) for start, end in edits]
    return [line for line in trees.comments(text) if any(line in one for one in lines)]


def _edits(text: str, checked: Checked) -> _Edits:
    """Return the edits that mend single keys and values."""
    edits: _Edits = {}
    for one in checked.findings:
        node = checked.nodes.get(one.key)
        if node is None:
            continue
        seen = text[slice(*node.span)]
        if one.rule == "hyphenated-key":
            edits[node.key] = one.key.rpartition(".")[2]
        elif one.rule == "unquoted-octal":
            edits[node.span] = f"'{seen if seen.startswith('0') else '0' + seen}'"
        elif one.rule == "unquoted-boolean":
            edits[node.span] = f"'{seen}'"
        elif one.rule == "bare-colon":
            edits[node.span] = "'" + seen.replace("'", "''") + "'"
        elif one.rule == "duplicate-ssh-key":
            edits[_item(text, *node.span)] = ""
        elif one.rule == "enable-race":
            edits.update([_without_enable(text, checked, one.key)])
    return edits


def _item(text: str, start: int, end: int) -> tuple[int, int]:
    """Where an entry of a list or a mapping stands: a line of its own, or what a comma sets apart; else it alone."""
    first, last = text.rfind("\n", 0, start) + 1, text.find("\n", end) + 1 or len(text)
    if text[first:start].strip() in ("", "-") and not text[end:last].strip():
        return first, last
    before = re.search(r"(,\s*|- *)$", text[:start])
    return (before.start() if before else start), end


def _without_enable(text: str, checked: Checked, path: str) -> tuple[tuple[int, int], str]:
    """The edit that lets a unit be started by its command alone."""
    node, unit = checked.nodes[path], path.rpartition(".")[0]
    whole = node.key[0], node.span[1]
    if f"{unit}.command" not in checked.nodes:
        return whole, "command: start"
    place = _item(text, *whole)
    # the first of an item shares its line with the item's dash
    alone = place != whole and not text[place[0] : whole[0]].strip().startswith("-")
    return (place, "") if alone else (node.span, "false")


# --- what the module does -----------------------------------------------------------------------------------------


def layout(rendered: Rendered, request: Request) -> dict[str, bytes]:
    """Files of a directory that holds the documents, by their relative paths, as the place wants them."""
    documents = {name: text.encode("utf-8", "surrogatepass") for name, text in rendered.documents.items()}
    if request.target != "config-drive":
        return {**documents, rendered.payload.name: rendered.payload.data}
    model = rendered.model
    meta = {"uuid": _digest(rendered)[:32], "hostname": model.hostname, "name": model.hostname}
    files = {
        "user_data": documents[MAIN[request.format]],
        "meta_data.json": _json({key: value for key, value in meta.items() if value}),
    }
    if request.format == "cloud-init" and model.networks:
        files["network_data.json"] = _json(renderers.network_data(model.networks))
    return {f"openstack/latest/{name}": data for name, data in files.items()}


def _json(value: t.Any) -> bytes:
    return f"{json.dumps(value)}\n".encode()


#: Every path that `layout` may name; one that it does not name any more is removed.
LAYOUT_NAMES = (
    "config.ign", "config.ign.b64", "meta-data", "network-config", "openstack/latest/meta_data.json",
    "openstack/latest/network_data.json", "openstack/latest/user_data", "stub", "stub.b64", "user-data",
    "user-data.b64", "user-data.gz", "user-data.gz.b64",
)  # fmt: skip


def _digest(rendered: Rendered) -> str:
    text = json.dumps(rendered.documents, sort_keys=True)
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()


def described(rendered: Rendered, request: Request, secret: bool) -> dict[str, t.Any]:
    """What the module returns of rendered documents; nothing of their content when that is secret."""
    target = targets.TARGETS[request.target]
    result: dict[str, t.Any] = {
        "digest": _digest(rendered),
        "size": rendered.payload.size,
        "limit": target.limit,
        "encoding": rendered.payload.encoding,
        "how": targets.how(rendered.payload, target, request.format == "ignition"),
        "boot_arguments": renderers.boot_arguments(rendered.model.networks, rendered.model.hostname),
    }
    if not secret:
        result["documents"] = rendered.documents
        result["payload"] = rendered.payload.text
    return result
