# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes the verdict on a release whose replicas have come up and have not failed. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from ...messages.connections import AddressReport
from ...messages.releases import Release
from ...messages.verdict import Finding, Verdict
from ...spec.deployment import Deployment
from ...spec.run_options import parse_port

_MOST_TOLD = 3  # sentences in one verdict


@dataclass(frozen=True)
class Evidence:
    """What the leader has found out, each finding as a sentence.

    :ivar seconds: for which the replicas were watched
    :ivar unobserved: replicas of which it is not known how they do
    :ivar doubts: what speaks against the release, and may be meant so
    :ivar faults: why machines do not lead to its replicas
    :ivar lost: those of ``addresses`` that answered before the release, and do not now
    """

    seconds: int = 0
    unobserved: Sequence[str] = ()
    doubts: Sequence[str] = ()
    faults: Sequence[str] = ()
    addresses: Sequence[AddressReport] = ()
    lost: Sequence[AddressReport] = ()


def _join(sentences: Sequence[str]) -> str:
    more = len(sentences) - _MOST_TOLD
    return "; ".join([*sentences[:_MOST_TOLD], *([f"and {more} more"] if more > 0 else [])])


def judge(evidence: Evidence, now: float) -> Verdict:
    """Return the verdict. An address that has never answered fails no release, as it may be closed on purpose."""
    if evidence.faults or evidence.lost:
        text = _join([*evidence.faults, *(f"{one.message}, and did before the release" for one in evidence.lost)])
        return Verdict(Finding.FAILED, f"{text}: mend that and deploy again, or run 'flotilla rollback'", now)
    if evidence.unobserved:
        text = f"{_join(evidence.unobserved)}: see 'flotilla status', and deploy again to have it judged"
        return Verdict(Finding.UNKNOWN, text, now)
    if doubts := [*evidence.doubts, *(one.message for one in evidence.addresses if one.answers is False)]:
        return Verdict(Finding.UNKNOWN, _join(doubts), now)
    text = f"The replicas have stayed up for {evidence.seconds} s" if evidence.seconds else "The replicas have come up"
    if evidence.addresses:
        reached = [one.url for one in evidence.addresses if one.answers]
        text += f"; addresses reached: {len(reached)} of {len(evidence.addresses)}"
        # nothing tells which protocol a port speaks, and a request in another one could disturb its service
        text += " (ports without a route got no request)" * any("://" not in url for url in reached)
    return Verdict(Finding.PROVED, text, now)


def list_exposed_ports(release: Release) -> dict[str, set[int]]:
    """Map each changed service to the TCP ports of its ``expose``, if nothing else has shown that it works."""
    changed = {unit.service for unit in release.units if unit.name in {*release.replaced, *release.created}}
    found = {}
    for service in (Deployment.from_json(release.description) or Deployment("")).services:
        if service.name in changed and not (service.health or service.wait_for_ports):
            spans = (span for span in map(parse_port, service.config.expose) if span.protocol == "tcp")
            # published ports are among them, and are tried as addresses
            ports = {span.target + step for span in spans for step in range(span.count)}
            routed = (route.targets for route in release.network.routes if route.service == service.name)
            if ports := ports.difference(*routed):
                found[service.name] = ports
    return found


def list_not_listening(exposed: Mapping[str, set[int]], reports: Sequence[Mapping[str, Sequence[int]]]) -> list[str]:
    """Return a sentence for each service of which a container listens at none of its exposed ports."""
    return [
        f"{name} does not listen at 0.0.0.0:{min(ports)}, which it exposes (if it shall not, give it a health check,"
        " or no expose)"
        for name, ports in exposed.items()
        if any(name in listening and ports.isdisjoint(listening[name]) for listening in reports)
    ]
