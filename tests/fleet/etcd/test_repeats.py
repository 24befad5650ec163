# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Transactions whose first try gets no answer from a real etcd, applied or not."""

import pytest

from flotilla.etcd import Etcd, Unreachable, if_create, if_mod, if_unchanged_since, op_delete, op_put


@pytest.fixture
async def clients(etcd_process):
    """One for the transaction, with two ways to etcd, and one for everybody else."""
    url = etcd_process.url
    own, other = Etcd([url, url.replace("127.0.0.1", "localhost")]), Etcd([url])
    await own.confirm()  # else this would be its first request, and not the transaction
    yield own, other
    await own.close()
    await other.close()


def lose_first_answer(client, monkeypatch, meanwhile):
    async def post(*_arguments):
        monkeypatch.undo()
        await meanwhile()
        raise Unreachable("it does not answer")

    monkeypatch.setattr(client, "_post", post)


async def test_a_transaction_that_was_applied_has_succeeded_at_its_revision(clients, monkeypatch, tmp_path):
    (own, other), key = clients, str(tmp_path)
    first = (await own.txn([], [op_put(f"{key}/a", "old"), op_put(f"{key}/gone", "old")])).revision
    compares = [if_mod(f"{key}/a", first), if_create(f"{key}/b", 0), if_unchanged_since(key, first)]
    writes = [op_put(f"{key}/a", "new"), op_put(f"{key}/b", "", await own.lease_grant(60)), op_delete(f"{key}/gone")]

    async def apply():
        await other.txn(compares, writes)
        await other.txn([], [op_put(f"{key}/later", "")])

    lose_first_answer(own, monkeypatch, apply)
    result = await own.txn(compares, writes)
    assert (result.succeeded, result.revision) == (True, (await own.get(f"{key}/a")).mod)
    assert not (await own.txn(compares, writes)).succeeded


@pytest.mark.parametrize(
    "theirs",
    [
        [{"a": "theirs", "b": "new"}],
        [{"a": "new"}],
        [{"a": "new"}, {"b": "new"}],
        [{"leader": "another"}, {"a": "new", "b": "new"}],
        [{"below/x": ""}, {"a": "new", "b": "new"}],
    ],
)
async def test_what_others_have_written_is_still_a_refusal(clients, monkeypatch, tmp_path, theirs):
    (own, other), key = clients, str(tmp_path)
    first = (await own.txn([], [op_put(f"{key}/a", "old")])).revision

    async def compete():
        for values in theirs:
            await other.txn([], [op_put(f"{key}/{name}", value) for name, value in values.items()])

    lose_first_answer(own, monkeypatch, compete)
    compares = [if_mod(f"{key}/a", first), if_create(f"{key}/leader", 0), if_unchanged_since(f"{key}/below/", first)]
    assert not (await own.txn(compares, [op_put(f"{key}/a", "new"), op_put(f"{key}/b", "new")])).succeeded


@pytest.mark.parametrize("is_earlier", [False, True], ids=["under another lease", "before the call"])
async def test_a_lock_is_not_taken_for_its_value_alone(clients, monkeypatch, tmp_path, is_earlier):
    (own, other), key = clients, str(tmp_path)
    if is_earlier:
        await own.txn([], [op_put(key, "held")])
    theirs = op_put(key, "held", await other.lease_grant(60))
    lose_first_answer(own, monkeypatch, lambda: other.txn([if_create(key, 0)], [theirs]))
    assert not (await own.txn([if_create(key, 0)], [op_put(key, "held")])).succeeded


async def test_an_application_is_not_told_that_an_applied_transaction_has_failed(clients, monkeypatch, tmp_path):
    (own, other), key = clients, str(tmp_path)
    body = {"compare": [if_create(key, 0)], "success": [op_put(key, "1")]}
    lose_first_answer(own, monkeypatch, lambda: other.call("/v3/kv/txn", body))
    with pytest.raises(Unreachable, match="may have applied"):
        await own.call("/v3/kv/txn", body)
    assert not (await own.call("/v3/kv/txn", body)).get("succeeded")
