# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Migrations that replace or remove whole entries of a cloud-config's lists: repeated entries and .include. Pure."""

from __future__ import annotations

import re
import typing as t

from . import lint, schema

Entry = dict[str, t.Any]

#: The unit's own file was read before all drop-ins, so what it said has to sort first.
DROP_IN = "00-migrated.conf"
_VENDOR_UNIT = re.compile(r"/(?:usr/)?lib(?:64)?/systemd/system/([^/]+)")
_OWN_UNIT = re.compile(r"/(?:etc|run)/systemd/system/([^/]+)")


class Migration(t.NamedTuple):
    """``entry`` takes the place of the one at ``path``, such as coreos.units[2]; None removes it."""

    path: str
    entry: Entry | None
    rule: str
    message: str


def migrate(data: dict[str, t.Any], unread: t.Collection[str]) -> list[Migration]:
    """Change the lists of checked data in place, and return what was done. Of two with one path, the later counts.

    :param unread: paths of keys that the data lacks because they are invalid; their entries are left alone
    """
    done: list[Migration] = []
    for listed, holder in (("users", data), ("write_files", data), ("coreos.units", data.get("coreos", {}))):
        key = listed.rpartition(".")[2]
        entries: dict[str, Entry | None] = {f"{listed}[{n}]": one for n, one in enumerate(holder.get(key, ()))}
        usable = {
            path: entry
            for path, entry in entries.items()
            if entry and not any(one.startswith(f"{path}.") for one in unread)
        }
        includes = [one for path, entry in usable.items() for one in _without_include(path, entry)]
        usable.update({one.path: one.entry for one in includes if one.entry})
        changes = [*includes, *_without_repeats(usable, *schema.NAMES[listed])]
        if changes:
            entries.update({one.path: one.entry for one in changes})
            holder[key] = [entry for entry in entries.values() if entry is not None]
        done += changes
    return done


def _without_include(path: str, entry: Entry) -> t.Iterator[Migration]:
    """Turn a unit file that includes the system's unit of the same name into a drop-in, which means the same."""
    content, file = entry.get("content", ""), _OWN_UNIT.fullmatch(entry.get("path", ""))
    includes = list(lint.INCLUDE.finditer(content))
    vendor = _VENDOR_UNIT.fullmatch(includes[0][1]) if len(includes) == 1 else None
    if not vendor or vendor[1] != (file[1] if file else entry.get("name")):
        return
    before, after = content[: includes[0].start()], content[includes[0].end() :]
    if re.search(r"(?m)^\s*[^\s#;]", before):  # the included file would override these lines
        return
    if file:
        new = {**entry, "path": f"{entry['path']}.d/{DROP_IN}", "content": before + after}
    else:
        new = {key: value for key, value in entry.items() if key != "content"}
        if after.strip():
            new["drop_ins"] = [{"name": DROP_IN, "content": before + after}, *entry.get("drop_ins", ())]
    message = f"used .include, which systemd no longer reads; the rest of {vendor[1]} is now the drop-in {DROP_IN}"
    yield Migration(path, new, "unit-include", message)


def _without_repeats(entries: t.Mapping[str, Entry], what: str, key: str) -> t.Iterator[Migration]:
    """Make one entry of those with the same name, unless they contradict each other."""
    seen: dict[str, tuple[str, Entry]] = {}
    for path, entry in entries.items():
        name = entry.get(key, "")
        first_path, first = seen.setdefault(name, (path, entry))
        merged = entry if entry == first else _merged_unit(first, entry) if what == "unit" else None
        if not name or path == first_path or merged is None:
            continue
        # Commands run in the order of the list. A second start does nothing; any other command does its work again.
        later = "command" in entry and (entry["command"] != "start" or "command" not in first)
        kept, removed = (path, first_path) if later else (first_path, path)
        if merged != (entry if later else first):
            yield Migration(kept, merged, f"duplicate-{what}", f"now has the settings of {removed} too")
        yield Migration(removed, None, f"duplicate-{what}", f"was removed, as {kept} has the same {key}, {name}")
        seen[name] = kept, merged


def _merged_unit(first: Entry, second: Entry) -> Entry | None:
    """Return one entry that says what both do, or None if they give a key different values."""
    shared = (first.keys() & second.keys()) - {"drop_ins"}
    if any(first[key] != second[key] for key in shared) or first.get("runtime", False) != second.get("runtime", False):
        return None
    drop_ins = first.get("drop_ins", [])
    drop_ins = [*drop_ins, *(one for one in second.get("drop_ins", ()) if one not in drop_ins)]
    return {**first, **second, **({"drop_ins": drop_ins} if drop_ins else {})}
