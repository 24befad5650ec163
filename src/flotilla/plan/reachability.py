# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plans a trial of an application's addresses, and says what answers, what does not, and what opens it. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from http import HTTPStatus
from typing import NamedTuple

from ..common.network import Route
from ..messages import connections as c
from ..messages.connections import AddressReport, Firewall, Result
from ..messages.releases import Application, ClusterMachine, Release, StoredUnit
from .addresses import Address, Probe, list_addresses, list_machine_ports, order_machines, plan_probes

_NO_SERVICE = (HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT)
_NO_CONNECTION = (c.REFUSED, c.REJECTED, c.TIMED_OUT)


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


def _conclude(
    address: Address, findings: Sequence[Finding], suspects: Mapping[Firewall, list[Finding]]
) -> AddressReport:
    of_firewalls = (text for pair in suspects.items() for text in _advise_on_firewall(address.route, *pair))
    advice = (*_advise_on_service(address, findings), *of_firewalls)
    return AddressReport(address.service, address.url, *_summarize(address, findings), advice)


def _group_by_firewall(findings: Iterable[Finding], firewalls: Mapping[str, Firewall]) -> dict[Firewall, list[Finding]]:
    groups: dict[Firewall, list[Finding]] = {}
    for one in findings:
        if one.probe.target and one.probe.target.id in firewalls:
            groups.setdefault(firewalls[one.probe.target.id], []).append(one)
    return groups


class AddressTrial:
    """One trial of a release's addresses. The caller has machines make ``attempts``, and records the results.

    :param turn: chooses the sample of machines, so that each release tries another
    :param units: the application's
    """

    def __init__(
        self, release: Release, machines: Sequence[ClusterMachine], turn: int, units: Sequence[StoredUnit]
    ) -> None:
        ordered = order_machines(machines, turn)
        self.addresses = list_addresses(release, ordered, units)
        self._probes = list(zip(self.addresses, plan_probes(self.addresses, ordered), strict=True))
        possible = ((address, probe) for address, own in self._probes for probe in own)
        self.attempts = list(
            dict.fromkeys(
                address.build_attempt(probe) for address, probe in possible if not address.find_obstacle(probe)
            )
        )
        before = (*release.undo_network.routes, *list_machine_ports(release.undo_network))
        self._had = {(route.protocol, route.ports) for route in before}
        self._findings: list[tuple[Address, list[Finding]]] = []

    def record(self, results: Mapping[int, Result]) -> None:
        """Take the results by the indexes of their attempts; a silent machine gives none."""
        known = {self.attempts[index]: result for index, result in results.items()}
        self._findings = [
            (address, [_judge(address, probe, known.get(address.build_attempt(probe))) for probe in own])
            for address, own in self._probes
        ]

    def _list_suspects(self, address: Address, findings: Sequence[Finding]) -> list[Finding]:
        is_new = (address.route.protocol, address.route.ports) not in self._had
        return [one for one in findings if _is_suspect(address, one, is_new)]

    def list_suspect_machines(self) -> set[str]:
        """Return the ids of the machines whose firewalls may be in the way."""
        suspects = (one for pair in self._findings for one in self._list_suspects(*pair))
        return {one.probe.target.id for one in suspects if one.probe.target}

    def conclude(self, firewalls: Mapping[str, Firewall]) -> list[AddressReport]:
        """Return a report on each of ``addresses``, with advice on these firewalls by the ids of their machines."""
        return [
            _conclude(address, own, _group_by_firewall(self._list_suspects(address, own), firewalls))
            for address, own in self._findings
        ]


def format_key(route: Route) -> str:
    """Return what names an address in all releases."""
    return " ".join(map(str, route.key))


def find_lost(
    units: Sequence[StoredUnit], tried: Sequence[tuple[Address, AddressReport]], answered: Collection[str]
) -> list[AddressReport]:
    """Return the reports on addresses that no longer answer, although their services are to run and have machines."""
    running = {unit.service for unit in units if unit.state == "launched" and not unit.unplaced}
    return [
        report
        for address, report in tried
        if report.answers is False and address.route.service in running and format_key(address.route) in answered
    ]


def list_answered(application: Application, addresses: Sequence[Address]) -> set[str]:
    """Return the keys of the addresses that have answered when the current release was judged, or before one began.

    :param addresses: those of the current release, in the order of the reports in its status
    """
    current, latest = application.current, application.latest
    if not (current and latest):
        return set()
    # a release that was rolled back has taken the reports of the current one away, and has tried them itself
    judged = zip(addresses, current.addresses, strict=False)
    answering = (format_key(address.route) for address, report in judged if report.answers)
    return {*answering, *(current.answered or ()), *(latest.answered or ())}


def list_advice(reports: Iterable[AddressReport]) -> list[str]:
    """Return each piece of advice once, as host names share their ports."""
    return list(dict.fromkeys(text for one in reports for text in one.advice))
