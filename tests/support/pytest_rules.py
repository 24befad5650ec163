# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pytest plugin for all suites (see pyproject.toml): no test is skipped, and none depends on the order.

``TEST_ORDER=reverse`` runs the tests from the last to the first, which shows those that need an earlier one.
``TEST_LOG=FILE`` appends each test's seconds, processor seconds and failure to that file at once.
When a test fails, each of its fixtures that has a method ``keep_logs(folder)`` saves its hosts' logs.
"""

import gc
import os
import re
import time
from collections.abc import Generator

import pytest

from support.processor import read_processor_seconds

_LOGGED = pytest.StashKey[float]()


def pytest_configure(config: pytest.Config) -> None:
    gc.set_threshold(50_000)  # most objects are modules and tests, which stay
    config.addinivalue_line("markers", "fresh(read_only): needs hosts that no test has changed (support/shared.py)")
    config.addinivalue_line("markers", "destructive: no test can use its hosts afterwards (support/shared.py)")
    config.addinivalue_line("markers", "core: the main road of a suite on hosts, for the gate")
    config.addinivalue_line("markers", "any_system: the hosts' system has no part in it, or another test has that")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    order = os.environ.get("TEST_ORDER", "")
    if order not in ("", "reverse"):
        raise pytest.UsageError(f"TEST_ORDER is {order!r}: set it to reverse, or unset it")
    if order:
        items.reverse()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.fail("this test needs root: run it as root, or leave it out with -m 'not root'", pytrace=False)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = _failed_if_skipped((yield))
    if report.when == "call" and report.failed:
        _keep_logs(item, report)  # now, as the hosts are removed with the fixture
    if os.environ.get("TEST_LOG") and (report.when == "call" or report.failed or report.duration >= 1):
        before, item.config.stash[_LOGGED] = item.config.stash.get(_LOGGED, 0.0), (now := read_processor_seconds())
        line = f"{report.duration:7.1f} s {now - before:7.1f} s {report.outcome} {report.when} {report.nodeid}\n"
        with open(os.environ["TEST_LOG"], "a") as log:
            log.write(f"{line}{report.longreprtext}\n{report.capstdout}\n" if report.failed else line)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    return _failed_if_skipped((yield))


def _keep_logs(item: pytest.Item, report: pytest.TestReport) -> None:
    """Save a test's failure and the logs of its hosts, if it has any, in a folder that the report names."""
    values = getattr(item, "funcargs", {}).values()
    fixtures = {id(value): value for value in values if hasattr(type(value), "keep_logs")}
    if not fixtures:
        return
    name = re.sub(r"[^\w.-]", "_", item.name)[:100]
    folder = item.config.rootpath / "tests/output/failures" / f"{name}-{time.strftime('%Y%m%d-%H%M%S')}"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "failure").write_text(f"{report.longreprtext}\n{report.capstdout}")
    for fixture in fixtures.values():
        fixture.keep_logs(folder)
    report.sections.append(("kept", f"the hosts' logs are in {folder}"))


def _failed_if_skipped[Report: (pytest.TestReport, pytest.CollectReport)](report: Report) -> Report:
    """A run that ends with status 0 must have tested all that it was asked to."""
    if report.skipped and isinstance(report.longrepr, tuple):
        report.outcome = "failed"
        report.longrepr = f"{report.longrepr[2]}. No test may skip: install what it needs, or leave the case out."
    return report
