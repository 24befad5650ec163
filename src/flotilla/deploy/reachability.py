# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Has machines try an application's addresses, and says what answers, what does not, and which command opens it.

Nothing here fails a deployment: a port may be closed on purpose, as to all but a load balancer.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from typing import NamedTuple

from ..client.applications import Cluster
from ..common.network import Route
from ..messages import connections as c
from ..messages.connections import Attempt, Firewall, Result
from ..messages.errors import CtlError
from ..messages.machine_calls import Connect, IdentifyFirewall
from ..messages.machine_requests import MachineRequest
from ..messages.releases import ClusterState, Release
from ..plan.addresses import Address, Probe, list_addresses, order_machines, plan_probes

_NO_SERVICE = (HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT)
_NO_CONNECTION = (c.REFUSED, c.REJECTED, c.TIMED_OUT)


@dataclass(frozen=True)
class Verdict:
    """What is known of one address.

    :ivar answers: whether all connections reached the service; None if that could not be found out
    :ivar message: the same as a sentence, with what was tried
    :ivar advice: what to do about it, a sentence each
    """

    service: str
    url: str
    answers: bool | None
    message: str
    advice: tuple[str, ...] = ()


class Finding(NamedTuple):
    """What one probe has shown. ``outcome`` is that of its attempt, "" if none was made."""

    probe: Probe
    answers: bool | None
    reason: str = ""
    outcome: str = ""


def _judge_response(route: Route, result: Result) -> tuple[bool | None, str]:
    if route.options.guards and result.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
        return None, f"its guard turns the machines away with status {result.status}"
    if result.status == HTTPStatus.TOO_MANY_REQUESTS:
        return None, "a rate limit turns the machines away"
    if route.options.maintenance and result.status == HTTPStatus.SERVICE_UNAVAILABLE:
        return None, "the proxy shows its maintenance page"
    if route.options.grpc and result.status == HTTPStatus.BAD_GATEWAY:
        return None, "the proxy answers, and the service takes only calls of gRPC"
    if result.is_proxy_error:
        return False, "the proxy has no such route"
    return result.status not in _NO_SERVICE, result.describe()


def _judge_result(route: Route, result: Result) -> tuple[bool | None, str]:
    """Return whether the service has answered, None if the result does not tell; and why."""
    if result.outcome == c.ANSWERED:
        return _judge_response(route, result)
    if result.outcome == c.SILENT:
        is_udp = route.mode == "udp"
        return None, "an empty datagram got no reply, as is usual with UDP" if is_udp else "it is slow to respond"
    if route.options.rate_limit and route.mode == "tcp" and result.outcome == c.CLOSED:
        return None, "its rate limit may have closed the connection"
    if route.count > 1 and result.outcome in (c.REFUSED, c.CLOSED):
        return None, "nothing listens at its first port now, as is usual in a range"
    return None if result.outcome == c.FAILED else False, result.describe()


def _judge(address: Address, probe: Probe, result: Result | None) -> Finding:
    if obstacle := address.find_obstacle(probe):
        return Finding(probe, None, obstacle)
    if result is None:
        return Finding(probe, None, f"{probe.source.name} could not be asked to try it")
    return Finding(probe, *_judge_result(address.route, result), result.outcome)


def _name_targets(findings: Iterable[Finding]) -> str:
    return ", ".join(
        dict.fromkeys(one.probe.target.name if one.probe.target else one.probe.address for one in findings)
    )


def _describe_extent(address: Address, findings: Sequence[Finding]) -> str:
    """Return what was tried, such as "tried on 5 of 80 machines"."""
    made = [one.probe for one in findings if one.outcome]
    count, total = len({one.target.id for one in made if one.target}), len(address.machines)
    first = "first port " * (address.route.count > 1)
    notes = ", without DNS" * bool(address.route.host)
    if address.is_loopback:
        return f"on each machine for itself; {first}tried on {count} of {total}{notes}"
    if all(one.is_local for one in made):
        return f"{first}tried only from the machine itself, past its firewall{notes}"
    if address.bound or not count:
        return f"{first}tried from {', '.join(dict.fromkeys(one.source.name for one in made))}{notes}"
    return f"{first}tried on {f'all {total}' if count == total > 1 else f'{count} of {total}'} machines{notes}"


def _summarize(address: Address, findings: Sequence[Finding]) -> tuple[bool | None, str]:
    service, url = address.service, address.url
    if failed := [one for one in findings if one.answers is False]:
        reasons = {one.reason: _name_targets(other for other in failed if other.reason == one.reason) for one in failed}
        why = "; ".join(f"{reason} on {names}" for reason, names in reasons.items())
        return False, f"{service} does not answer at {url} ({_describe_extent(address, findings)}): {why}"
    # a probe that was not made says nothing against the others
    made = [one for one in findings if one.outcome] or findings
    if made and all(one.answers for one in made):
        return True, f"{service} answers at {url} ({_describe_extent(address, findings)})"
    why = next((one.reason for one in made if not one.answers), "no machine serves it")
    return None, f"{service} is published at {url}, unconfirmed: {why}"


def _is_suspect(address: Address, finding: Finding, is_new: bool) -> bool:
    """Return whether a firewall may be in the way. Of one that could not be tested, a user is told once."""
    if address.is_loopback or not finding.probe.target:
        return False
    if finding.answers is False:
        return finding.outcome in _NO_CONNECTION and not finding.probe.is_local
    return is_new and (finding.probe.is_local or (finding.answers is None and address.route.mode != "http"))


def _advise_on_firewall(route: Route, firewall: Firewall, findings: Sequence[Finding]) -> Iterator[str]:
    """Yield what to do on machines that have the same firewall, or none."""
    names, has_failed = _name_targets(findings), any(one.answers is False for one in findings)
    port = f"{route.protocol.upper()} port {route.ports_text}"
    if firewall.name:
        command = firewall.render_opening(route.protocol, route.ports)
        # the kernel refuses a connection to a service that does not listen just as a firewall may
        is_sure = has_failed and not (route.is_forwarded and all(one.outcome == c.REFUSED for one in findings))
        state = "is in the way of" if is_sure else "may close"
        yield f"{firewall.name} on {names} {state} {port}. To open it, run there: {command}"
    elif closed := [one for one in findings if one.answers is False and one.outcome != c.REFUSED]:
        yield (
            f"no firewall was found on {_name_targets(closed)}: open {port} in your hoster's firewall or your router;"
            " if it is open there, see 'flotilla network'"
        )


def _advise_on_service(address: Address, findings: Sequence[Finding]) -> Iterator[str]:
    route, failed = address.route, [one for one in findings if one.answers is False]
    of_service = (c.ANSWERED, c.CLOSED, *((c.REFUSED,) if route.is_forwarded else ()))
    if any(one.outcome in of_service for one in failed):
        listening = f" and listens at 0.0.0.0:{route.target}{'/udp' * (route.mode == 'udp')}" if route.target else ""
        yield f"check that {address.service} is healthy{listening}: see 'flotilla ps' and 'flotilla logs'"
    if any(one.outcome == c.NO_TLS for one in failed):
        yield f"the proxy has no certificate for {route.host}: see 'flotilla status'"
    if address.floating and failed and not any(one.probe.target for one in failed):
        yield f"the floating address {address.floating} leads to no machine that answers: see 'flotilla status'"


def _conclude(address: Address, findings: Sequence[Finding], suspects: Mapping[Firewall, list[Finding]]) -> Verdict:
    of_firewalls = (text for pair in suspects.items() for text in _advise_on_firewall(address.route, *pair))
    advice = (*_advise_on_service(address, findings), *of_firewalls)
    return Verdict(address.service, address.url, *_summarize(address, findings), advice)


def connect(cluster: Cluster, attempts: Sequence[Attempt]) -> dict[int, Result]:
    """Have machines make these attempts. Returns the results by index; a silent machine gives none. Raises CtlError."""
    request = MachineRequest.of(Connect(tuple(attempts)), machines=sorted({one.machine for one in attempts}))
    return {one.index: one for report in (cluster.ask(request) if attempts else ()) for one in report.get(Connect)}


def identify_firewalls(cluster: Cluster, machines: Iterable[str]) -> dict[str, Firewall]:
    """Return the firewall of each machine with one of these ids that tells."""
    with suppress(CtlError):  # the advice is less precise then
        if ids := sorted({*machines}):
            reports = cluster.ask(MachineRequest.of(IdentifyFirewall(), machines=ids))
            return {one.machine: one.get(IdentifyFirewall) for one in reports if not one.failure}
    return {}


def _run_probes(cluster: Cluster, addresses: Sequence[Address], probes: Sequence[list[Probe]]) -> list[list[Finding]]:
    pairs = list(zip(addresses, probes, strict=True))
    attempts = list(
        dict.fromkeys(one.build_attempt(probe) for one, own in pairs for probe in own if not one.find_obstacle(probe))
    )
    results: dict[Attempt, Result] = {}
    with suppress(CtlError):  # the release is up all the same, and each verdict says that nothing was tried
        results = {attempts[index]: result for index, result in connect(cluster, attempts).items()}
    return [[_judge(one, probe, results.get(one.build_attempt(probe))) for probe in own] for one, own in pairs]


def try_addresses(cluster: Cluster, release: Release, before: ClusterState) -> list[Verdict]:
    """Return a verdict on each address of a release that is up. Each release tries another sample of machines."""
    machines = order_machines(before.machines, before.application.base[0])
    addresses = list_addresses(release, machines)
    findings = _run_probes(cluster, addresses, plan_probes(addresses, machines))
    had = {(route.protocol, route.ports) for route in before.own_network.routes}
    suspects = [
        [one for one in own if _is_suspect(address, one, (address.route.protocol, address.route.ports) not in had)]
        for address, own in zip(addresses, findings, strict=True)
    ]
    firewalls = identify_firewalls(
        cluster, (one.probe.target.id for own in suspects for one in own if one.probe.target)
    )
    groups = (_group_by_firewall(own, firewalls) for own in suspects)
    return list(map(_conclude, addresses, findings, groups))


def _group_by_firewall(findings: Iterable[Finding], firewalls: Mapping[str, Firewall]) -> dict[Firewall, list[Finding]]:
    groups: dict[Firewall, list[Finding]] = {}
    for one in findings:
        if one.probe.target and one.probe.target.id in firewalls:
            groups.setdefault(firewalls[one.probe.target.id], []).append(one)
    return groups


def list_untried(release: Release, before: ClusterState) -> list[Verdict]:
    """Return the addresses that a release would have, for a dry run."""
    addresses = list_addresses(release, order_machines(before.machines, 0))
    return [Verdict(one.service, one.url, None, f"{one.service} would be published at {one.url}") for one in addresses]


def list_advice(verdicts: Iterable[Verdict]) -> list[str]:
    """Return each piece of advice once, as host names share their ports."""
    return list(dict.fromkeys(text for one in verdicts for text in one.advice))
