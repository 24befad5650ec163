# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``GET /overview`` and ``/applications/NAME/figures``, whose answers ``messages/overview.py`` has."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from aiohttp import web

from ...messages.errors import CtlError
from ...messages.figures import ReadFigures
from ...messages.overview import Overview, Problem, ServiceFigures
from ...messages.releases import Application, Release, StoredUnit
from ...messages.service_names import choose_services, explain_missing, require_application, short_name
from ...messages.what_if import MachineLoss, WhatIf
from ...plan.addresses import Entrances
from ..data.standby_verdict import judge_standbys
from ..leader.notices import Notice
from ..leader.records import ClusterRecords
from ..leader.verifications import judge_verifications
from ..releases import observe, overview, what_if
from ..releases.forecasts import Forecaster, ForecastError
from ..streams.figures import gather_figures
from .answers import ApiError
from .applications import Applications, read_name
from .attention import list_problems
from .bodies import record_answer
from .guard import get_client, require_access
from .registry import Registry


def _may_see(problem: Problem) -> bool:
    """A client that is confined to some applications sees theirs, and the states of machines and of etcd."""
    client = get_client()
    if problem.application or problem.unit:
        return client.sees_all or client.sees(problem.application)
    return client.sees_all or bool(problem.state)


class Overviews:
    """The handlers. ``notices`` gives what people have been told of."""

    def __init__(self, registry: Registry, applications: Applications, notices: Callable[[], Sequence[Notice]]) -> None:
        self._registry, self._applications, self._notices = registry, applications, notices
        self._forecaster = Forecaster()
        self._entrances: dict[str, tuple[object, Entrances]] = {}
        """Of each application's current release, which never changes, with what tells that from all others."""

    async def _predict_deaths(self, records: ClusterRecords) -> WhatIf:
        client, networks = get_client(), await self._applications.store.read_networks()
        try:
            if not records.etcd_members:
                raise ForecastError("the leader has not counted the members of etcd yet")
            losses = await self._forecaster.compute(
                lambda: what_if.predict_deaths(records, networks), (records.mods, networks)
            )
        except ForecastError as error:
            return WhatIf(f"Whether any one machine may die is not known: {error}.")
        shown = losses if client.sees_all else [what_if.confine(loss, client.sees) for loss in losses]
        return what_if.summarise(shown, is_confined=not client.sees_all)

    async def _predict_drain(self, records: ClusterRecords, machines: list[str], moves_volumes: bool) -> MachineLoss:
        if absent := [machine for machine in machines if machine not in records.presence]:
            raise ApiError(404, f"machine {records.host_name(absent[0])} is not present, so a drain would move nothing")
        networks = await self._applications.store.read_networks()
        try:
            (loss,) = await self._forecaster.compute(
                lambda: [what_if.Forecast(records, networks).predict_drain(machines, moves_volumes)]
            )
        except ForecastError as error:
            raise ApiError(500, f"what the drain would leave down is not known: {error}") from None
        return loss if get_client().sees_all else what_if.confine(loss, get_client().sees)

    async def _read_entrances(self, history: Application) -> Entrances:
        if not (current := history.current):
            return Entrances.of(Release())
        identity, kept = (current.number, current.token, current.created), self._entrances.get(history.name)
        if kept and kept[0] == identity:
            return kept[1]
        entrances = Entrances.of(await self._applications.store.release(history.name, current.number) or Release())
        self._entrances[history.name] = identity, entrances
        return entrances

    async def get(self, request: web.Request) -> web.Response:
        """Answer with all applications, or with ``application``; with its addresses only if ``addresses`` is given.

        ``what_if`` adds what deaths of machines would cost, and ``drain`` what a drain of these machines would.
        """
        records, wanted = await self._applications.store.read_records(), request.query.get("application")
        if wanted is not None:
            require_access(wanted)
        if wanted is not None and wanted not in records.applications:
            raise ApiError(404, explain_missing(wanted))
        names = sorted(filter(get_client().sees, records.applications)) if wanted is None else [wanted]
        self._entrances = {name: one for name, one in self._entrances.items() if name in records.applications}
        units: dict[str, list[StoredUnit]] = {}
        for unit in observe.stored_units(records, set(names)):
            units.setdefault(unit.application, []).append(unit)
        machines, applications = observe.cluster_machines(records, {}), []
        with_data = {one.application for one in records.volumes.values()}
        for history in (records.applications[name] for name in names):
            own = units.get(history.name, ())
            entrances = await self._read_entrances(history) if "addresses" in request.query else None
            addresses = entrances.list_addresses(machines, own) if entrances else []
            applications.append(
                overview.describe_application(records, history, own, addresses, history.name in with_data)
            )
        verdicts = judge_standbys(records)
        applications = [
            replace(one, standby_verdict=verdicts.get(one.name), verified=judge_verifications(records, one.name))
            for one in applications
        ]
        problems = list_problems(records, applications, self._notices(), time.time()) if wanted is None else ()
        listed = tuple(overview.list_machines(records))
        shown, lacks_alarms = tuple(filter(_may_see, problems)), self._applications.lacks_alarms
        answer = Overview(tuple(applications), listed, records.etcd_members, shown, lacks_alarms)
        if "what_if" in request.query and records.presence:
            answer = replace(answer, what_if=await self._predict_deaths(records))
        if drained := list(dict.fromkeys(request.query.getall("drain", ()))):
            moves_volumes = request.query.get("volumes") != "keep"
            answer = replace(answer, drain=await self._predict_drain(records, drained, moves_volumes))
        return record_answer(answer)

    async def get_figures(self, request: web.Request) -> web.Response:
        """Answer with the figures of each service that has containers; with ``day`` also with those of the last day."""
        state = await self._applications.store.read_own_state(name := read_name(request))
        try:
            chosen = choose_services(require_application(state), request.query.getall("service", ()))
        except CtlError as error:
            raise ApiError(404, str(error)) from None
        services = [one for one in chosen if any(u.service == one and u.claims.container for u in state.own_units)]
        machines = {one.id: state.machine_name(one.id) for one in state.machines} if services else {}
        call = ReadFigures(tuple(services), with_day="day" in request.query)
        found = await gather_figures(self._registry.open_stream, machines, call)
        named = {short_name(name, one): found.services.get(one, ServiceFigures()) for one in services}
        absent = (f"the figures of {one} are missing: it is not present" for one in state.missing)
        return record_answer(replace(found, services=named, silent=(*found.silent, *absent)))
