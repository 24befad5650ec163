# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Which public keys belong to which host, so that members of etcd renew no certificate of a host that has left.

The members keep this list, so that adding a machine changes nothing on the controller that anybody else needs. A
controller that may write also notes what it signs, for plays that reach no member. No key is ever removed.
"""

from __future__ import annotations

import hashlib
import json
import typing as t

from ...module_utils._host.credentials import parse_keys_by_host
from . import authorities, secrets
from .hosts import Cluster, Controller, Host
from .secrets import Mismatch
from .settings import Pki

#: SHA-256 of public keys in hexadecimal digits, by the name of their host.
Keys = t.Mapping[str, t.Sequence[str]]


def note_path(folder: str) -> str:
    """Return the path of the controller's note, beside the CAs in this folder."""
    return f"{folder}/keys.json"


def fingerprints(pems: t.Iterable[str]) -> set[str]:
    """Return those of the public keys of these certificates, each of which may be followed by its chain."""
    firsts = (chain[0] for chain in map(authorities.certificates, pems) if chain)
    return {hashlib.sha256(key).hexdigest() for key in map(authorities.public_key, firsts) if key}


def joined(*lists: t.Mapping[str, t.Iterable[str]]) -> dict[str, list[str]]:
    """Return one list with all keys of these."""
    found: dict[str, set[str]] = {}
    for one in lists:
        for name, keys in one.items():
            found.setdefault(name, set()).update(keys)
    return {name: sorted(keys) for name, keys in sorted(found.items()) if keys}


def as_text(keys: Keys) -> str:
    """Return the content of a file with the list."""
    return json.dumps(keys, indent=1, sort_keys=True) + "\n"


def members(host: Host, cluster: Cluster) -> list[str]:
    """Return the names of the members of etcd, by the variables of a host."""
    group = host.values["pki_etcd_group"]
    return cluster.group(host.values["etcd_group"] if group is None else group)


def recorded(host: Host, cluster: Cluster, controller: Controller) -> dict[str, list[str]]:
    """Return what the controller has noted, and what the members that were inspected have.

    :arg host: any host of the play; its variables name the folder and the group
    """
    noted = parse_keys_by_host(controller.text(note_path(host.values["pki_directory"]))) or {}
    group = members(host, cluster)
    held = (one.credentials["host_keys"]["by_host"] for one in secrets.inspected(cluster) if one.name in group)
    return joined(noted, *held)


def current(host: Host, cluster: Cluster, controller: Controller) -> dict[str, list[str]]:
    """Return the list that members are to have: with what this play has signed, and the keys that hosts show."""
    signed = {one.name: fingerprints(one.signed.values()) for one in cluster.hosts.values() if one.signed}
    known = joined(recorded(host, cluster, controller), signed)
    # A host may show any certificate, and must not bring back the key of one that has left.
    taken = {key for keys in known.values() for key in keys}
    shown = {
        one.name: fingerprints(own["certificates"].get(name, "") for name in own["host_keys"]["renewed"]) - taken
        for one in secrets.inspected(cluster)
        if (own := one.credentials)
    }
    return joined(known, shown)


def owned(keys: Keys, hosts: t.Collection[str]) -> dict[str, list[str]]:
    """Return the keys of these hosts of the inventory (``known``), and of those that have left it (``revoked``)."""
    present = {key for name, own in keys.items() if name in hosts for key in own}
    left = {key for own in keys.values() for key in own} - present
    return {"known": sorted(present), "revoked": sorted(left)}


def mismatches(host: Host, cluster: Cluster, controller: Controller) -> list[Mismatch]:
    """Return what is wrong with the controller's note. It is needed if all members have lost their list."""
    path = note_path(host.values["pki_directory"])
    if parse_keys_by_host(controller.text(path)) is None:
        return [Mismatch(path, "is not a complete JSON object")]
    lists = (one.credentials["host_keys"] for one in secrets.inspected(cluster))
    listed = any(own["known"] or own["revoked"] for own in lists)
    lost = listed and not recorded(host, cluster, controller) and not Pki.of(host.values).replace_authorities
    return [secrets.absent(path, controller)] if lost or (controller.exists(path) and not controller.text(path)) else []


def set_up(host: Host, cluster: Cluster, controller: Controller) -> t.Collection[str]:
    """Return the hosts that may have the cluster's secrets: those in the list, or without one all, if there are CAs."""
    has_authorities = controller.exists(f"{host.values['pki_directory']}/etcd-client-ca.crt")
    return recorded(host, cluster, controller) or (cluster.group(host.values["fleet_group"]) if has_authorities else ())
