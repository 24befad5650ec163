# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks the arguments of an action by the documentation of its module, so that each option is described once."""

from __future__ import annotations

import importlib
import typing as t

import yaml

from ._variables import LOADER


def read_options(action: t.Any) -> dict[str, t.Any]:
    """Return the argument spec that an action's module documents, without the options of its fragments."""
    module = importlib.import_module(type(action).__module__.replace(".plugins.action.", ".plugins.modules."))
    return _to_spec(yaml.load(module.DOCUMENTATION, Loader=LOADER)["options"])


def _to_spec(documented: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
    """Return documented options as an argument spec, which has no ``suboptions`` and no descriptions of choices."""
    spec = {name: dict(option) for name, option in documented.items()}
    for option in spec.values():
        if "choices" in option:
            option["choices"] = list(option["choices"])
        if "suboptions" in option:
            option["options"] = _to_spec(option.pop("suboptions"))
    return spec


def read_arguments(action: t.Any, options: t.Mapping[str, t.Any] | None = None) -> dict[str, t.Any]:
    """Return a task's arguments with their defaults. Raises AnsibleActionFail.

    :arg options: the argument spec, if it is not that of :func:`read_options`
    """
    return dict(action.validate_argument_spec(options or read_options(action))[1])
