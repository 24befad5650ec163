# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The copy of a container's output to the journal."""

import asyncio
import re
from unittest.mock import MagicMock, Mock

from flotilla.common.journal import PIECE_BYTES
from flotilla.supervisor import engine, host, logs, unit_containers
from flotilla.supervisor.culprits import Culprits
from flotilla.supervisor.inspection import NAME_LABEL, REPLICA_SERVICE_LABEL, Inspection


def test_a_long_line_becomes_pieces_however_it_arrives() -> None:
    data = b"a\r\n\n" + b"x" * PIECE_BYTES + b"\n" + b"y" * (2 * PIECE_BYTES + 1) + b"\nend"
    for step in (1000, PIECE_BYTES, len(data)):
        lines = logs.Lines()
        entries = [entry for start in range(0, len(data), step) for entry in lines.feed(data[start : start + step])]
        entries += lines.finish()
        assert [len(entry.partition(b"MESSAGE=")[2]) - 1 for entry in entries] == [1, 0, *[PIECE_BYTES] * 3, 1, 3]
        pieces = re.findall(rb"ID=(\w+)\n.*ORDINAL=(\d)\n.*LAST=(\w+)", b"".join(entries))
        assert pieces == [(pieces[0][0], *rest) for rest in ((b"1", b"false"), (b"2", b"false"), (b"3", b"true"))]


async def test_a_flood_is_cut_at_its_budget_but_for_its_last_lines(tmp_path, monkeypatch) -> None:
    async def follow_output(_container, _since, tail):
        for number in range(0 if tail == "all" else 9000 - int(tail), 9000):
            yield [(1, b"%d\n" % number)]

    async def send(_copy, _journal, _stream, entry):
        sent.append(entry[8:-1])

    def make_container(service: str) -> Inspection:
        return Inspection("id", service, {NAME_LABEL: service, REPLICA_SERVICE_LABEL: service})

    (tmp_path / "var/log/journal").mkdir(parents=True)
    (settings := tmp_path / "etc/systemd/journald.conf.d").mkdir(parents=True)
    (settings / "own.conf").write_text("[Journal]\n#SystemMaxUse=9G\nSystemMaxUse=1M\n")
    (position := tmp_path / "position").write_text("1")
    monkeypatch.setattr(host, "ROOT", str(tmp_path))
    monkeypatch.setattr(host, "STATE", tmp_path)
    monkeypatch.setattr(logs, "socket", MagicMock())
    monkeypatch.setattr(logs.LogCopy, "_send", send)
    sent, budgets = [], logs.LogBudgets(known := Culprits())
    await logs.LogCopy(Mock(follow_output=follow_output), make_container("loud"), position, budgets).run()
    assert 600 < len(sent) - logs.LAST_LINES < 660
    assert (b"left out" in sent[-logs.LAST_LINES - 1], sent[-1]) == (True, b"8999")
    assert budgets.spend(make_container("calm"), 1000) == 0
    assert [text.split()[2] for text in known.warnings] == ["loud"]


async def test_a_copy_that_lags_goes_on_after_its_last_line(tmp_path, monkeypatch) -> None:
    async def follow_output(_container, since, _tail):
        for second in (second for second in range(1, 5) if second + 999e-9 >= since):
            yield [(1, b"1970-01-01T00:00:%02d.000000999Z line %d\n" % (second, second))]
            if second == 2:
                raise OSError("the engine restarts")

    async def send(_copy, _journal, _stream, entry):
        sent.append(entry[8:-1])

    (position := tmp_path / "position").write_text("0.5")
    monkeypatch.setattr(logs, "socket", MagicMock())
    monkeypatch.setattr(logs.LogCopy, "_send", send)
    monkeypatch.setattr(engine, "is_podman", lambda: False)
    sent, container = [], Inspection("id", "web", {NAME_LABEL: "web"})
    for _supervisor in range(2):
        await logs.LogCopy(Mock(follow_output=follow_output), container, position, Mock(spend=lambda *_: 0)).run()
    assert sent == [b"line 1", b"line 2", b"line 3", b"line 4"]


async def test_the_end_of_a_job_waits_for_a_copy_that_makes_progress(tmp_path, monkeypatch) -> None:
    async def copy() -> None:
        for moment in range(25):
            logs.note_position(own.folder / "log-id", moment)
            await asyncio.sleep(0.01)

    monkeypatch.setattr(host, "STATE", tmp_path)
    monkeypatch.setattr(unit_containers, "OUTPUT_SECONDS", 0.2)
    own = unit_containers.UnitContainers("job.service", Mock())
    task = own.spawn("copy the output of", "id", copy)
    await own.note_end("id")
    assert task.result() is None  # it raises unless the copy has come to its end
