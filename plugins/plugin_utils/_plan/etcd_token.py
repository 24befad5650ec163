# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Why a discovery token does not do, before or after a cluster is formed with it."""

from __future__ import annotations

import dataclasses
import typing as t

from .etcd_start import Member, Running
from .hosts import Cluster, Controller, Host

Token = t.Mapping[str, t.Any]


@dataclasses.dataclass(frozen=True)
class EtcdTokenPlan:
    """One sentence a problem, without a full stop and without the token."""

    problems: list[str]


def _named(entry: Token) -> str:
    return f"{entry['name'] or '?'} ({', '.join(entry['peer_urls']) or 'no URL'})"


def _before(token: Token, members: t.Sequence[Member], booting: bool) -> t.Iterator[str]:
    """It must be known, of the right size and unused."""
    if token["status"] != "open" and not (booting and token["status"] == "full"):
        yield str(token["summary"])
        return
    ours = {member["peer_url"]: member["host"] for member in members}
    known = [entry for entry in token["members"] if set(entry["peer_urls"]) & set(ours)]
    others = [entry for entry in token["members"] if entry not in known]
    if others:
        names = ", ".join(map(_named, others))
        yield f"the token belongs to another cluster: {names} registered with it; create a new one"
    if known and not booting:
        hosts = ", ".join(ours[url] for entry in known for url in entry["peer_urls"] if url in ours)
        yield (
            f"{hosts} registered with the token already and has not joined: a member can register only once, so create"
            " a new one"
        )


def _after(token: Token, members: t.Sequence[Member], running: t.Sequence[Running]) -> t.Iterator[str]:
    """What registered must be the members of the cluster, each with its own id, name and peer URL."""
    ids = {url: item["id"] for item in running for url in item["peer_urls"]}
    entries = {url: entry for entry in token["members"] for url in entry["peer_urls"]}
    for member in members:
        url = member["peer_url"]
        entry = entries.get(url)
        if entry is None:
            yield f"{member['host']} ({url}) has not registered with the token that the cluster was formed with"
        elif (entry["name"], entry["id"]) != (member["name"], ids.get(url, "")):
            yield (
                f"with the token {entry['name']} registered as member {entry['id']} at {url}, where"
                f" {member['name']} is member {ids.get(url) or 'of no id'} of the cluster"
            )
    known = {member["peer_url"] for member in members}
    for entry in token["members"]:
        if not set(entry["peer_urls"]) & known:
            yield f"{_named(entry)} registered with the token and is not in the inventory"


def plan_etcd_token(
    host: Host,
    cluster: Cluster,
    controller: Controller,
    token: Token,
    members: t.Sequence[Member],
    running: t.Sequence[Running] | None = None,
    booting: bool = False,
    joined: t.Sequence[Running] = (),
    kept_in: str = "",
) -> EtcdTokenPlan:
    """Judge a token.

    :arg token: what ``flotilla.cluster.etcd_discovery`` returned for it, or its failure
    :arg members: those that the inventory names, from ``flotilla.cluster.cluster_plan``
    :arg running: those of the cluster that was formed, from ``flotilla.cluster.etcd_cluster_info``; None before
    :arg booting: whether members may have registered, as those do that read the token at their first boot
    :arg joined: with ``booting``, members that are up already; once all are, nobody needs the token any more
    :arg kept_in: with ``booting``, the file of role P(flotilla.cluster.cloud_config#role) that has the token
    """
    if "status" not in token:
        problems = [str(token.get("msg", "the token cannot be read"))]
    else:
        problems = list(_before(token, members, booting) if running is None else _after(token, members, running))
    if not (problems and kept_in):
        return EtcdTokenPlan(problems)
    if {member["name"] for member in members} <= {member["name"] for member in joined}:
        return EtcdTokenPlan([])
    return EtcdTokenPlan(
        [
            f"{kept_in}: {'; '.join(problems)}. For a cluster that is still to be made, set"
            " cloud_config_discovery_renew, which fetches a new token; to one that runs, members are added by the"
            " playbook etcd_scale.yml"
        ]
    )
