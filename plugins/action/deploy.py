# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action of ``flotilla.cluster.deploy``: reads the user's files here, and reaches the cluster through a module."""

from __future__ import annotations

import dataclasses
import difflib
import json
import os
import typing as t

from ..plugin_utils._application import ClusterAction, Values, parse_time

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.common import codec
from ...src.flotilla.common.unit.file import serialize
from ...src.flotilla.deploy import operations
from ...src.flotilla.deploy.application import Application
from ...src.flotilla.deploy.apply import Options, Outcome, apply
from ...src.flotilla.deploy.follow import Observer
from ...src.flotilla.deploy.sources import Sources
from ...src.flotilla.messages.connections import AddressReport
from ...src.flotilla.messages.errors import CtlError, UnreachableError
from ...src.flotilla.messages.releases import Clone
from ...src.flotilla.plan.reachability import list_advice
from ...src.flotilla.plan.release import ReleasePlan, differs
from ...src.flotilla.plan.render.replica import build_spec
from ...src.flotilla.spec.deployment import Deployment
from ...src.flotilla.spec.protection import SETTINGS, parse_duration
from ...src.flotilla.spec.request import Policy
from ..plugin_utils import _variables
from ..plugin_utils._build import build_on_host
from ..plugin_utils._plan.preflight import strategy_refusal

#: The options that say what runs, by the variables of role service for them.
_LISTS = {"service_list": "services", "service_proxies": "proxies", "service_compose": "compose"}


def removed_by_misspelling(asked: Values, variables: t.Collection[str], plan: ReleasePlan) -> list[str]:
    """Return errors about variables that are named nearly as an empty list of role service, if units would go."""
    removed = [unit.name for unit in plan.release.units if unit.state == "absent"]
    unknown = [name for name in variables if name not in _variables.defaults("service")] if removed else []
    return [
        f"{name} is not a variable of flotilla.cluster, and {meant} is empty, so {', '.join(removed)} would be removed:"
        f" correct it to {meant}, or rename it if it is a variable of your own"
        for meant, option in _LISTS.items()
        if meant in variables and not asked[option]
        for name in difflib.get_close_matches(meant, unknown, 3, 0.85)
    ]


def _read_clone(given: Values) -> Clone:
    if (seconds := parse_duration(given["lifetime"]) if given["lifetime"] else 0) is None:
        raise CtlError(f"clone.lifetime is {given['lifetime']!r}: give a duration such as 90m, 12h or 3d")
    allow, time = tuple(sorted({*given["allow"]})), parse_time("clone.time", given["time"])
    return Clone(given["source"], seconds, given["host"], allow, copy=given["copy"], time=time)


def _format_specs(description: str) -> dict[str, str]:
    """Return the spec of each service in a release's description, with one value on each line."""
    services = (Deployment.from_json(description) or Deployment("")).services
    return {one.name: json.dumps(codec.encode(build_spec(one)), indent=2, sort_keys=True) + "\n" for one in services}


def diff_of(outcome: Outcome) -> list[dict[str, str]]:
    """Return each spec and unit that changes, a unit with its desired state above it, as Ansible shows diffs."""
    stored = {unit.name: unit for unit in outcome.before.own_units}
    had, has = (_format_specs(one.release.description) for one in (outcome.before, outcome.plan))
    return [
        {"before_header": name, "after_header": name, "before": had.get(name, ""), "after": has.get(name, "")}
        for name in sorted({*had, *has})
        if had.get(name) != has.get(name)
    ] + [
        {
            "before_header": unit.name,
            "after_header": unit.name,
            "before": f"# desired state: {old.state}\n{serialize(old.options)}"
            if (old := stored.get(unit.name))
            else "",
            "after": f"# desired state: {unit.state}\n{serialize(unit.options)}" if unit.options else "",
        }
        for unit in outcome.plan.release.units
        if differs(unit, stored.get(unit.name))
    ]


class ActionModule(ClusterAction):
    """The action that DOCUMENTATION of the module describes."""

    # the engine checks their entries, and shows no value that may be a password
    OVERRIDES: t.ClassVar[dict[str, dict[str, t.Any]]] = {
        "services": {"type": "list", "default": []},
        "proxies": {"type": "list", "default": []},
    }

    def act(self, cluster: Cluster, asked: Values) -> dict[str, t.Any]:
        task: t.Any = self._task  # ansible-core's plugins have no annotations
        if task.run_once and (refused := strategy_refusal(task.get_play().strategy)):
            raise CtlError(refused)
        try:
            outcome = self._deploy(asked, self.variables, cluster)
            return self._result(outcome, outcome.try_addresses(cluster, bool(task.check_mode)), self.variables)
        except UnreachableError as error:
            return {"failed": asked["unavailable"] == "fail", "unavailable": True, "msg": str(error)}
        except OSError as error:
            raise CtlError(str(error)) from None

    def _deploy(self, asked: Values, variables: Values, cluster: Cluster) -> Outcome:
        folder = os.fspath(variables.get("playbook_dir", "."))
        hint = "in the environment, in .env beside the file, or in service_compose_variables"
        # removing needs the name alone
        compose = [] if asked["state"] == "absent" and asked["name"] else asked["compose"]
        sources = Sources(
            asked["name"], compose, folder, asked["compose_variables"], asked["services"], asked["proxies"], hint
        )
        sources = dataclasses.replace(sources, settings={name: asked[name] for name in SETTINGS})
        template = t.cast("t.Any", self._templar).template
        options = Options(
            Policy(
                asked["timeout"],
                asked["monitor"],
                asked["rollback"],
                asked["new_volumes"],
                asked["adopt"],
                accept_losses=tuple(asked["accept_losses"]),
            ),
            dry_run=bool(self._task.check_mode),
            wait=asked["wait"],
            pull=asked["pull"],
            allow_downtime=asked["allow_downtime"],
            probe_image=str(template(variables.get("docker_probe_image", Options.probe_image))),
            builder=(lambda build, _machine: build_on_host(self, build, temporary=True)) if asked["build"] else None,
            clone=asked["clone"] and _read_clone(asked["clone"]),
            check=lambda plan: removed_by_misspelling(asked, variables, plan),
        )
        if asked["state"] == "absent":
            return operations.remove(
                cluster, cluster.state(Application(Sources(sources.read_name())).name), options, Observer()
            )
        application = Application.read(sources, cluster, options.clone.source if options.clone else "")
        outcome = apply(application, cluster, options, Observer())
        warnings = (*outcome.plan.warnings, *application.explain_ignored())
        return dataclasses.replace(outcome, plan=dataclasses.replace(outcome.plan, warnings=warnings))

    def _result(self, outcome: Outcome, addresses: t.Sequence[AddressReport], variables: Values) -> dict[str, t.Any]:
        misspelt = _variables.misspelt(variables, ["service"]) if "service_list" in variables else []
        return {
            "changed": outcome.changed,
            "name": outcome.before.application.name,
            "release": outcome.running.number if outcome.running else 0,
            "verdict": outcome.describe_verdict(),
            "changes": [dataclasses.asdict(change) for change in outcome.plan.changes],
            "mounts": [dataclasses.asdict(mount) for mount in outcome.plan.mounts],
            "losses": [loss.name for loss in outcome.plan.losses],
            "addresses": [{**dataclasses.asdict(one), "advice": list(one.advice)} for one in addresses],
            "warnings": [
                *outcome.plan.warnings,
                *misspelt,
                *outcome.list_doubts(),
                *filter(None, [outcome.describe_clone()]),
                *list_advice(addresses),
            ],
            **({"diff": diff_of(outcome)} if self._task.diff else {}),
        }
