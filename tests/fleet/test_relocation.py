# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The drop-in by which a stored unit finds our programs below /opt."""

from flotilla.common.layout import OPT, SYSTEM_PATH, USR
from flotilla.common.unit.file import parse_unit
from flotilla.fleetd.agent.relocation import drop_in

UNIT = """[Service]
Environment=PATH=/own
ExecStartPre=/bin/true
ExecStartPre=-fleetctl list-machines
ExecStart=/usr/lib/flotilla/container web
ExecStop=/usr/bin/docker stop web
"""


def test_all_lines_of_a_key_are_replaced_in_their_order() -> None:
    assert drop_in(parse_unit(UNIT), OPT, ["fleetctl"]).splitlines() == [
        "[Service]",
        *("Environment=", f"Environment=PATH=/opt/bin:{SYSTEM_PATH}", "Environment=PATH=/own"),
        *("ExecStartPre=", "ExecStartPre=/bin/true", "ExecStartPre=-/opt/bin/fleetctl list-machines"),
        *("ExecStart=", "ExecStart=/opt/flotilla/libexec/container web"),
    ]
    assert "ExecStop=/opt/bin/docker stop web" in drop_in(parse_unit(UNIT), OPT, ["docker"])


def test_none_is_needed_below_usr_or_without_a_service() -> None:
    assert drop_in(parse_unit(UNIT), USR, []) == drop_in(parse_unit("[Timer]\nOnBootSec=1\n"), OPT, []) == ""
