# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""On which machines playbook volume_restore.yml puts the volumes of a replica back."""

from __future__ import annotations

import dataclasses
import json
import re
import typing as t

from .hosts import Cluster, Controller, Host, Values


@dataclasses.dataclass(frozen=True)
class VolumeRestorePlan:
    """Decisions about all machines.

    :ivar told: what becomes of the volumes, by the hosts that have the replica
    :ivar backups: ids of the backups to restore, by host
    :ivar saver: the unit that makes backups of the replica
    """

    problems: list[str]
    told: dict[str, str]
    backups: dict[str, str]
    saver: str


def plan_volume_restore(
    _host: Host, _cluster: Cluster, _controller: Controller, gathered: t.Mapping[str, Values], unit: str, again: bool
) -> VolumeRestorePlan:
    """Decide for all hosts.

    :arg gathered: by host ``__volume_found``, the result of ``node volumes find``, empty where the unit is not,
        and without ``stdout`` if the host was not reached
    :arg again: whether to restore what was restored already
    """
    answers = {name: own["__volume_found"] for name, own in gathered.items()}
    candidates = {name: json.loads(answer["stdout"]) for name, answer in answers.items() if answer.get("stdout")}
    if not candidates:
        silent = [name for name, answer in answers.items() if "stdout" not in answer]
        asked = ", ".join(name for name in answers if name not in silent)
        hint = "give the whole name of a unit that `fleetctl list-units` shows, such as db@1.service"
        if silent:
            hint = f"{', '.join(silent)} did not answer, so run this again when it is back"
        return VolumeRestorePlan([f"{unit} is on none of {asked}: {hint}"], {}, {}, "")
    backups = {name: backup["id"] for name, backup in candidates.items() if again or not backup["is_there"]}
    if refusals := [f"on {name}: {candidates[name]['refusal']}" for name in backups if candidates[name].get("refusal")]:
        return VolumeRestorePlan(refusals, {}, {}, "")
    told = {}
    for name, backup in candidates.items():
        fate = "will be replaced by" if name in backups else "have been restored already from"
        told[name] = f"{unit} on {name}: {', '.join(backup['folders'])} {fate} {backup['told']}"
    return VolumeRestorePlan([], told, backups, re.sub(r"^([^@]+)(@.*)?[.]service$", r"\1-backup\2.service", unit))
