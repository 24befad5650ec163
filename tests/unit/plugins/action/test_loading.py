# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ansible loads an action only when a task uses it, and ansible-doc never does."""

from __future__ import annotations

import importlib
import pkgutil

import pytest
from ansible.plugins.action import ActionBase
from ansible_collections.flotilla.cluster.plugins import action


@pytest.mark.parametrize("name", [one.name for one in pkgutil.iter_modules(action.__path__)])
def test_an_action_can_be_loaded(name):
    assert issubclass(importlib.import_module(f"{action.__name__}.{name}").ActionModule, ActionBase)
