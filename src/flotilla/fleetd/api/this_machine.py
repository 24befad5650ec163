# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What concerns the machine that is asked: the runs of its jobs, its alarms, and the figures of its services."""

from __future__ import annotations

from aiohttp import web

from ...common.unit.name import quote
from ...messages.overview import Figures
from ...runtime.metrics import render_metric
from ..agent.job_runs import JobRuns, RefusedError
from ..leader.notifier import Notifier
from .answers import ApiError, json_answer
from .connections import CONNECTION

#: The name, field of ``Usage`` and help line of each counter.
_COUNTERS = (
    ("flotilla_service_cpu_seconds_total", "cpu", "Processor time of a service's containers on this machine."),
    ("flotilla_service_restarts_total", "restarts", "Starts of its containers that had run before."),
    ("flotilla_service_requests_total", "requests", "HTTP requests for it that this machine's proxy has answered."),
    ("flotilla_service_errors_total", "errors", "Those of them that got a status from 500."),
    ("flotilla_service_latency_seconds_total", "latency", "Time until their answers began, by the proxy's mean."),
)


def render_figures(figures: Figures) -> str:
    """Return the figures of this machine's services as metrics. Pure."""
    labelled = [({"service": name}, one) for name, one in sorted(figures.services.items())]
    memory = [(labels, one.now.memory) for labels, one in labelled if one.now.memory]
    return "".join(
        render_metric(name, "counter", text, [(labels, getattr(one.total, field)) for labels, one in labelled])
        for name, field, text in _COUNTERS
    ) + render_metric("flotilla_service_memory_bytes", "gauge", "Memory of its containers, without caches.", memory)


class ThisMachine:
    """The handlers of ``/job-runs`` and ``/test-alarm``."""

    def __init__(self, job_runs: JobRuns | None = None, notifier: Notifier | None = None) -> None:
        self._job_runs, self._notifier = job_runs, notifier

    @property
    def lacks_alarms(self) -> bool:
        """Whether nobody outside the cluster would hear of a failure. All machines have the same settings."""
        return self._notifier is not None and not self._notifier.has_alarms

    async def post_job_run(self, request: web.Request) -> web.Response:
        """Record that ``unit`` begins the run that systemd calls ``invocation``."""
        unit, invocation = request.query.get("unit", ""), request.query.get("invocation", "")
        CONNECTION.get().what = f"unit={quote(unit)}"
        CONNECTION.get().entry.is_change = False
        if not CONNECTION.get().client.local or self._job_runs is None:
            raise ApiError(403, "a job's unit asks its own machine: use 'flotilla start'")
        if not (invocation.isalnum() and len(invocation) <= 32):
            raise ApiError(400, f"invocation is {quote(invocation)}: give the id that systemd has for the run")
        try:
            await self._job_runs.begin(unit, invocation)
        except RefusedError as error:
            raise ApiError(409, str(error)) from None
        return web.Response(status=204)

    async def post_test_alarm(self, _request: web.Request) -> web.Response:
        """Answer for ``command`` and ``heartbeat``, as far as they are set, why each has failed, or ""."""
        return json_answer(await self._notifier.try_alarms() if self._notifier else {})
