# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ansible loads an action only when a task uses it, and ansible-doc never does."""

from __future__ import annotations

import importlib
import pkgutil

import pytest
from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible.plugins.action import ActionBase
from ansible_collections.flotilla.cluster.plugins import action
from ansible_collections.flotilla.cluster.plugins.action import (
    access,
    application_secret,
    deploy,
    molecule_cluster,
    restart,
    rollback,
    scale,
)
from ansible_collections.flotilla.cluster.plugins.plugin_utils._arguments import read_options
from ansible_collections.flotilla.cluster.src.flotilla.messages.access import ROLES
from ansible_collections.flotilla.cluster.src.flotilla.spec.request import Policy


@pytest.mark.parametrize("name", [one.name for one in pkgutil.iter_modules(action.__path__)])
def test_an_action_can_be_loaded(name):
    assert issubclass(importlib.import_module(f"{action.__name__}.{name}").ActionModule, ActionBase)


def test_an_action_takes_the_options_that_its_module_documents():
    options = read_options(access.ActionModule.__new__(access.ActionModule))
    keys = [{"name": "ci", "role": "owner", "expires": "2027-12-31"}]
    (error,) = ArgumentSpecValidator(options).validate({"keys": keys}).error_messages
    assert "view, deploy, admin" in error
    assert options["keys"]["options"]["role"]["choices"] == list(ROLES)


def test_choices_may_have_descriptions():
    validator = ArgumentSpecValidator(
        read_options(molecule_cluster.ActionModule.__new__(molecule_cluster.ActionModule))
    )
    assert not validator.validate({"step": "destroy"}).error_messages
    (error,) = validator.validate({"step": "converge"}).error_messages
    assert "create, prepare, check, destroy" in error


def test_a_task_waits_as_long_as_the_command():
    for module in (application_secret, deploy, restart, rollback, scale):
        assert read_options(module.ActionModule.__new__(module.ActionModule))["timeout"]["default"] == Policy.timeout
    assert read_options(deploy.ActionModule.__new__(deploy.ActionModule))["monitor"]["default"] == Policy.monitor
