# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The section x-flotilla takes only what compose cannot say, and its JSON Schema agrees."""

import json
import re
from typing import Any

import jsonschema
import yaml
from support.commands import ROOT
from support.compose_files import Files

from flotilla.compose.extension import IN_COMPOSE

SCHEMA = jsonschema.Draft7Validator(json.loads((ROOT / "docs/x-flotilla.schema.json").read_text()))


def nest(*paths: str) -> dict[str, Any]:
    """Return a compose file whose section has these keys for its service."""
    keys = {path: 1 for path in paths if "." not in path}
    inner = {path.partition(".")[2]: 1 for path in paths if "." in path}
    return {"services": {"web": {"image": "x"}}, "x-flotilla": {"web": {**keys, "constraints": inner}}}


def test_what_compose_can_say_is_refused_with_its_key_there(files: Files) -> None:
    errors = files.read(json.dumps(nest(*IN_COMPOSE, "stanby"))).errors
    by_key = dict(error.removeprefix("shop/0.yaml: x-flotilla.web.").split(": ", 1) for error in errors)
    assert by_key.keys() == {*IN_COMPOSE, "stanby"} >= {"volumes", "ports", "command"}
    assert "stop_grace_period in services.web" in by_key["stop_timeout"]
    assert "standby?" in by_key["stanby"]
    assert [key for key in (*by_key, "start_timeout") if SCHEMA.is_valid(nest(key))] == ["start_timeout"]


def test_the_schema_takes_all_examples() -> None:
    SCHEMA.check_schema(SCHEMA.schema)
    texts = [path.read_text() for path in ROOT.glob("examples/**/*.yaml")]
    texts += [one for page in ROOT.glob("docs/*.md") for one in re.findall("(?s)```yaml\n(.*?)```", page.read_text())]
    sections = [found[0] for text in texts if (found := re.search(r"(?m)^x-flotilla:.*(\n .*)*", text))]
    assert len(sections) > 10
    assert [error.message for text in sections for error in SCHEMA.iter_errors(yaml.safe_load(text))] == []
