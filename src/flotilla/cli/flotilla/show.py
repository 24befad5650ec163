# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands that only show: ps, stats, port, status, ls and history.

In ``history``, a release's state goes from deploying through monitoring to deployed, or to superseded if a later one
takes over its watch. Otherwise it goes through rolling-back to rolled-back, or is failed if the rollback was switched
off or has failed too.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import TypeVar
from urllib.parse import urlencode

from ...client.session import err, out
from ...common import codec
from ...common.unit.api import error_message
from ...messages.errors import CtlError
from ...messages.overview import FAILED, NO_ALARMS, ApplicationView, Figures, Overview, Problem, ReplicaView, Usage
from ...messages.service_names import explain_unknown, require_history, short_name
from ..fleetctl.table import render, to_json
from .context import Context

T = TypeVar("T")

_SECONDS = 30.0
_NOT_IN_HISTORY = ("token", "progress", "seen", "unobserved", "answered", "addresses", "has_removed", "upgraded")


def print_records(context: Context, records: Sequence[Mapping[str, object]], rows: Sequence[Sequence[object]]) -> None:
    """Print records as JSON, or else the rows, of which the first has the headings."""
    sys.stdout.write(to_json(records) if context.as_json else format_rows(rows))


def format_rows(rows: Sequence[Sequence[object]]) -> str:
    return render([[str(cell or "-") for cell in row] for row in rows])


def format_minute(moment: float) -> str:
    """Return seconds since the epoch as a minute in UTC, in which fleetd's own sentences are too; "" for 0."""
    return time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(moment)) if moment else ""


def _fetch(context: Context, kind: type[T], path: str, query: Sequence[tuple[str, str]] = ()) -> T:
    """Return an answer of the API. It does without ``Context.cluster``, which takes longer to load than to ask."""
    status, body = context.session.client.exchange_within("GET", f"{path}?{urlencode(query)}", None, _SECONDS)
    if status >= 300:
        raise CtlError(error_message(body) or f"fleetd answered {status} without a reason; its log may say why")
    try:
        return codec.decode(kind, body)
    except ValueError as error:
        raise CtlError(f"what answers is not fleet's API: {error}") from None


def fetch_overview(context: Context, query: Sequence[tuple[str, str]]) -> Overview:
    """Return what fleetd shows of the cluster. Raises CtlError."""
    return _fetch(context, Overview, "/overview", query)


def fetch_application(context: Context, with_addresses: bool = False) -> ApplicationView:
    """Return the application that the command line means. Raises CtlError."""
    query = [("application", context.name), *[("addresses", "1")] * with_addresses]
    return fetch_overview(context, query).applications[0]


def _choose(application: ApplicationView, words: Sequence[str]) -> list[str]:
    known = list(dict.fromkeys(one.service for one in application.replicas))
    names = [word.lower() if word.lower() in known else short_name(application.name, word) for word in words]
    for word, name in zip(words, names, strict=True):
        if name not in known:
            raise CtlError(explain_unknown(application.name, word, known))
    return names or known


def describe_run(replica: ReplicaView) -> str:
    """Return how the last run of a job has gone, or ""."""
    if (run := replica.last_run) is None:
        return ""
    return f"{run.result}{f' ({run.status})' * (run.result == FAILED)}, {format_minute(run.began)}"


def _describe_next_run(job: ReplicaView) -> str:
    if 0 < job.next_run <= time.time():
        return "after this run" if job.state == "running" else "due"
    return format_minute(job.next_run)


def ps_command(context: Context) -> int:
    application = fetch_application(context)
    services = _choose(application, context.arguments.services)
    replicas = [one for one in application.replicas if one.service in services]
    columns = {
        "NAME": [one.name for one in replicas],
        "MACHINE": [one.machine for one in replicas],
        "STATE": [one.state for one in replicas],
        "IMAGE": [one.image for one in replicas],
    }
    if any(one.schedule for one in replicas):
        columns["LAST RUN"] = [*map(describe_run, replicas)]
        columns["NEXT RUN"] = [*map(_describe_next_run, replicas)]
    if any(one.reason for one in replicas):
        columns["REASON"] = [one.reason for one in replicas]
    print_records(context, [*map(asdict, replicas)], [[*columns], *zip(*columns.values(), strict=True)])
    return 0


def _format_usage(usage: Usage) -> list[str]:
    from ...messages.volumes import size_text

    of_requests = (
        [f"{usage.errors / usage.requests:.1%}", f"{usage.latency / usage.requests * 1000:.0f} ms"]
        if usage.requests
        else ["", ""]
    )
    memory = size_text(int(usage.memory)) if usage.memory else ""
    return [f"{usage.cpu:.1%}", memory, f"{usage.restarts:.0f}", f"{usage.requests:.0f}", *of_requests]


def _show_stats(context: Context, prefix: str = "") -> int:
    query = [("service", word) for word in context.arguments.services]
    figures = _fetch(context, Figures, f"/applications/{context.name}/figures", query)
    headings = ["SERVICE", "CPU", "MEMORY", "RESTARTS/DAY", "REQUESTS/MIN", "5XX", "LATENCY"]
    sys.stdout.write(prefix)
    print_records(
        context,
        [{"service": name, **one.now._asdict()} for name, one in figures.services.items()],
        [headings, *([name, *_format_usage(one.now)] for name, one in figures.services.items())],
    )
    for text in figures.silent:
        err(text)
    sys.stdout.flush()
    return int(bool(figures.silent))


def stats_command(context: Context) -> int:
    if context.arguments.no_stream or context.as_json or not sys.stdout.isatty():
        return _show_stats(context)
    while True:
        _show_stats(context, "\x1b[H\x1b[2J")
        time.sleep(5)  # as often as machines measure


def port_command(context: Context) -> int:
    given, application = context.arguments, fetch_application(context, with_addresses=True)
    (service,) = _choose(application, [given.service])
    own = [one for one in application.addresses if one.service == service]
    found = [one for one in own if one.protocol == given.protocol and 0 <= given.port - one.target < one.count]
    if not found:
        published = ", ".join(dict.fromkeys(f"{one.target}/{one.protocol}" for one in own)) or "none"
        hint = f"reach it with 'flotilla port-forward {given.service} {given.port}'"
        raise CtlError(f"{service} publishes no port {given.port}/{given.protocol} (it has: {published}): {hint}")
    places = ((f"[{one.host}]" if ":" in one.host else one.host, one.port + given.port - one.target) for one in found)
    out("\n".join(dict.fromkeys(f"{host}:{port}" for host, port in places)))
    return 0


def _summarise(application: ApplicationView) -> list[object]:
    release = application.releases[0]
    services = [one for one in application.replicas if not one.schedule and one.state != "completed"]
    # one that is outdated answers until a release replaces it
    running = f"{sum(one.state in ('running', 'outdated') for one in services)}/{len(services)}"
    return [application.name, running, release.number, release.state, release.verdict, format_minute(release.created)]


def status_command(context: Context) -> int:
    """Exit with 1 if anything needs attention. Without a quorum a machine still has its notices."""
    try:
        overview = fetch_overview(context, [("what_if", "1")])
    except CtlError as error:
        notices = (Problem(str(one["text"])) for one in context.session.client.notices())
        overview = Overview(problems=(Problem(f"the cluster does not answer: {error}", is_wrong=True), *notices))
    attention = [one.text for one in overview.problems]
    forecast = overview.what_if.list_lines() if overview.what_if else []
    if context.as_json:
        sys.stdout.write(to_json({**asdict(overview), "attention": attention, "what_if_lines": forecast}))
        return int(bool(attention))
    machines = [[one.name, one.address, one.state, str(one.replicas)] for one in overview.machines]
    if machines:
        out(format_rows([["MACHINE", "ADDRESS", "STATE", "REPLICAS"], *machines]))
    if overview.applications:
        out(
            format_rows(
                [
                    ["APPLICATION", "RUNNING", "RELEASE", "STATE", "VERDICT", "CREATED"],
                    *map(_summarise, overview.applications),
                ]
            )
        )
    if forecast:
        out("\n".join([*forecast, ""]))
    out("\n- ".join(["Needs attention:", *attention]) if attention else "Nothing needs attention.")
    if overview.lacks_alarms:
        err(NO_ALARMS)
    return int(bool(attention))


def ls_command(context: Context) -> int:
    summaries = context.cluster.applications()
    records = [
        {
            "name": one.name,
            "release": one.latest.number,
            "state": one.latest.state,
            "verdict": one.latest.verdict.describe() if one.latest.has_verdict else None,
            "created": one.latest.created,
            "units_up": one.up,
            "units": one.units,
            "clone_of": one.clone_of,
            "expires": one.expires,
        }
        for one in summaries
    ]
    rows = [
        [
            one.name,
            f"{one.up}/{one.units}",
            one.latest.number,
            one.latest.state,
            one.latest.finding,
            format_minute(one.latest.created),
        ]
        for one in summaries
    ]
    rows.insert(0, ["NAME", "UP", "RELEASE", "STATE", "VERDICT", "CREATED"])
    if any(one.clone_of for one in summaries):
        from ...messages.times import time_text

        clones = (one.clone_of + f", until {time_text(one.expires)}" * bool(one.expires) for one in summaries)
        rows = [[*row, cell] for row, cell in zip(rows, ["CLONE OF", *clones], strict=True)]
    print_records(context, records, rows)
    return 0


def history_command(context: Context) -> int:
    from ...messages.releases import MONITORING  # it would take a quarter of the time of ps to load

    state = require_history(context.cluster.state(context.name))
    history = state.removed or state.application
    records = [
        {
            **{key: value for key, value in asdict(one).items() if key not in _NOT_IN_HISTORY},
            "verdict": one.verdict.describe() if one.has_verdict else None,
            "current": one == history.current,
        }
        for one in history.releases
    ]
    rows = [
        [
            f"{one.number}{' *' * (one == history.current)}",
            "superseded" if one.state == MONITORING and one != history.current else one.state,
            one.finding,
            format_minute(one.created),
            one.author,
            one.commit[:8] + one.commit[40:],
            one.summary(history.name),
        ]
        for one in history.releases
    ]
    print_records(context, records, [["RELEASE", "STATE", "VERDICT", "CREATED", "BY", "COMMIT", "CHANGES"], *rows])
    if (latest := history.latest) and latest.finding in ("failed", "unknown") and not context.as_json:
        out(
            "\n  ".join([f"\nRelease {latest.number}: {latest.verdict.evidence}{latest.migrations_note}", *latest.logs])
        )
    return 0
