# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Files of units: what etcd holds of them, where they lie on machines, and what the API tells."""

import asyncio
import base64
import json
from pathlib import Path

import pytest
from api_server import Answer
from api_server import Server as ApiServer
from memory_etcd import file_store
from memory_store import MemoryStore
from support.wait import wait_async

from flotilla.common.unit.records import FILE_MAX, FILES
from flotilla.etcd import op_delete, op_put
from flotilla.fleetd.agent.files import UnitFiles
from flotilla.store.files import Cipher, File, FileError, FileStore, references

SECRET = File("shop/db.password", b"correct horse")


def path_of(name: str) -> str:
    return f"{FILES}/{name}"


@pytest.fixture
def store(tmp_path: Path) -> FileStore:
    return file_store(tmp_path)


async def put_unit(store: FileStore, name: str, text: str) -> None:
    await store.etcd.txn([], [op_put(f"/t/unit/{name}", json.dumps({"options": [["Service", "ExecStart", text]]}))])


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("--volume={}:/run/secrets/db:ro", "shop/db.password@0123456789abcdef"),
        ("LoadCredential=pw:{}", "app/pw"),
        ("ExecStart=/usr/sbin/haproxy crt {} alpn h2", "front-tls/"),
        ("ExecStart=/bin/cat {}", ""),
    ],
)
def test_a_unit_gets_the_files_whose_paths_it_names(text: str, name: str) -> None:
    assert references(text.format(path_of(name))) == frozenset(filter(None, [name]))


async def test_etcd_never_holds_what_is_in_a_file(store: FileStore) -> None:
    name, changed = await store.put(SECRET)
    assert changed
    assert name.startswith("shop/db.password@")
    stored = (await store.etcd.prefix("/t/file/")).kvs[0]
    held = base64.b64decode(json.loads(stored.value)["data"])
    assert b"horse" not in held
    assert b"horse" not in stored.value
    assert list(await store.read([name])) == [File(name, SECRET.content)]


async def test_another_content_or_mode_is_another_version(store: FileStore) -> None:
    names = {(await store.put(file))[0] for file in (SECRET, File(SECRET.name, b"x"), File(SECRET.name, b"x", "0400"))}
    assert len(names) == 3
    assert (await store.put(File(SECRET.name, b"x", "0400")))[1] is False


async def test_a_version_stays_while_a_unit_names_it(store: FileStore) -> None:
    first, _changed = await store.put(SECRET)
    await put_unit(store, "db@1.service", f"/x --volume={path_of(first)}:/pw:ro")
    second, _changed = await store.put(File(SECRET.name, b"new"))
    assert await store.names() == sorted([first, second])
    third, _changed = await store.put(File(SECRET.name, b"newer"))
    assert await store.names() == sorted([first, third]), "nobody needs the second one"
    assert await store.remove_unused("shop/") == [third]
    assert await store.names() == [first]


async def test_one_file_goes_from_a_group_that_a_unit_names(store: FileStore) -> None:
    for name in ("tls/a", "tls/ab", "tls/named"):
        await store.put(File(name, b"1"), versioned=False)
    await store.etcd.txn([], [op_put("/t/unit/proxy.service", f"{path_of('tls/')} {path_of('tls/named')}")])
    assert await store.remove_unused("tls/a") == []
    assert await store.remove_unused("tls/named", alone=True) == []
    assert await store.remove_unused("tls/a", alone=True) == ["tls/a"]
    assert await store.names() == ["tls/ab", "tls/named"]


async def test_a_file_of_another_key_or_name_is_not_taken(store: FileStore, tmp_path: Path) -> None:
    name, _changed = await store.put(SECRET)
    (tmp_path / "other.key").write_text("another key")
    with pytest.raises(FileError, match="not encrypted with this cluster's key"):
        await FileStore(store.etcd, store.keys, Cipher(tmp_path / "other.key")).read([name])
    value = (await store.etcd.range(f"/t/file/{name}")).kvs[0].value.decode()
    await store.etcd.txn([], [op_put("/t/file/shop/public", value)])
    with pytest.raises(FileError, match="shop/public"):
        await store.read(["shop/public"])


@pytest.mark.parametrize(
    ("file", "words"),
    [
        (File("password", b""), "give GROUP/NAME"),
        (File("shop/../x", b""), "give GROUP/NAME"),
        (File("shop/x", b"", "4755"), "three octal digits"),
        (File("shop/x", b"x" * (FILE_MAX + 1)), "500000 are allowed"),
    ],
)
async def test_what_cannot_be_a_file_is_refused(store: FileStore, file: File, words: str) -> None:
    with pytest.raises(FileError, match=words):
        await store.put(file)
    assert await store.names() == []


class Machine:
    def __init__(self, store: FileStore, root: Path) -> None:
        self.root = root / "files"
        self.reloaded: list[str] = []
        (root / "units").mkdir(exist_ok=True)
        self.files = UnitFiles(store, self.root, root / "units", self._reload)

    async def _reload(self, unit: str) -> None:
        self.reloaded.append(unit)


async def test_files_are_there_as_long_as_a_unit_names_them(store: FileStore, tmp_path: Path) -> None:
    machine = Machine(store, tmp_path)
    one, _changed = await store.put(SECRET)
    await machine.files.provide("a.service", path_of(one))
    await machine.files.provide("b.service", path_of(one))
    file = machine.root / one
    assert file.read_bytes() == SECRET.content
    assert file.stat().st_mode & 0o777 == 0o444
    assert [folder.stat().st_mode & 0o777 for folder in (machine.root, file.parent)] == [0o700, 0o700]
    two, _changed = await store.put(File(SECRET.name, b"new"))
    await machine.files.provide("a.service", path_of(two))
    machine.files.release("a.service", path_of(two))
    assert file.exists(), "b.service still runs with it"
    machine.files.release("b.service")
    assert not file.exists()
    assert (machine.root / two).read_bytes() == b"new"


async def test_a_unit_whose_file_is_missing_is_told_which(store: FileStore, tmp_path: Path) -> None:
    with pytest.raises(FileError, match="file shop/gone is not in the cluster"):
        await Machine(store, tmp_path).files.provide("a.service", path_of("shop/gone"))


async def test_a_group_is_there_before_its_first_file(store: FileStore, tmp_path: Path) -> None:
    machine = Machine(store, tmp_path)
    await machine.files.provide("proxy.service", path_of("tls/"))
    assert list((machine.root / "tls").iterdir()) == []
    assert machine.root.stat().st_mode & 0o777 == 0o700


async def test_new_content_reaches_units_that_run(store: FileStore, tmp_path: Path) -> None:
    """Certificates: one name, one content at a time, and whoever names the file or its group reloads."""
    await store.put(File("tls/a.example", b"1"), versioned=False)
    (tmp_path / "units").mkdir()
    (tmp_path / "units/proxy.service").write_text(f"ExecStart=/x {path_of('tls/')}")
    machine = Machine(store, tmp_path)
    await machine.files.provide("one.service", path_of("tls/a.example"))
    follower = asyncio.create_task(machine.files.run())
    folder = machine.root / "tls"
    assert (folder / "a.example").read_bytes() == b"1"
    try:
        await store.put(File("tls/b.example", b"2"), versioned=False)
        await wait_async("one unit told", 15, lambda: machine.reloaded == ["proxy.service"])
        await store.put(File("tls/a.example", b"3"), versioned=False)
        await wait_async("both told", 15, lambda: sorted(machine.reloaded[1:]) == ["one.service", "proxy.service"])
        await store.etcd.txn([], [op_delete("/t/file/tls/b.example")])
        await wait_async("the file gone", 15, lambda: [path.name for path in folder.iterdir()] == ["a.example"])
    finally:
        follower.cancel()


async def test_a_rotation_of_the_key_changes_no_name_and_no_content(store: FileStore, tmp_path: Path) -> None:
    key, others = tmp_path / "files.key", tmp_path / "files.other-keys"
    name, _changed = await store.put(SECRET)
    await store.etcd.txn([], [op_put("/t/file/shop/damaged", "{}")])
    others.write_bytes(key.read_bytes())
    key.write_text("the next key\n")
    assert await store.put(SECRET) == (name, False), "another name would restart the unit at its next deployment"
    expected = {"reencrypted": [name], "unchanged": [], "unreadable": ["shop/damaged"]}
    assert await store.reencrypt(dry_run=True) == await store.reencrypt() == expected
    assert (await store.reencrypt())["unchanged"] == [name]
    stolen = others.rename(tmp_path / "stolen.key")
    assert [file.content for file in await store.read([name])] == [SECRET.content]
    with pytest.raises(FileError, match="was not encrypted with this cluster's key"):
        await FileStore(store.etcd, store.keys, Cipher(stolen)).read([name])


async def test_a_file_that_no_key_decrypts_can_be_stored_again(store: FileStore, tmp_path: Path) -> None:
    await store.put(SECRET, versioned=False)
    (tmp_path / "files.key").write_text("another key\n")
    assert await store.put(SECRET, versioned=False) == (SECRET.name, True)


def test_the_api_takes_contents_and_tells_names(store: FileStore, tmp_path: Path) -> None:
    with ApiServer(MemoryStore(), tmp_path / "fleet.sock", files=store) as server:

        def put(**more: object) -> Answer:
            body = {"name": SECRET.name, "content": base64.b64encode(SECRET.content).decode(), **more}
            return server.call("PUT", "/fleet/v1/files", json.dumps(body), ("application/json",))

        dry = put(dryRun=True)
        assert server.call("GET", "/fleet/v1/files").json == {"files": []}
        stored = put()
        assert stored.json == dry.json
        assert server.call("GET", "/fleet/v1/files").json == {"files": [stored.json["name"]]}
        assert server.call("POST", "/fleet/v1/files").json["unchanged"] == [stored.json["name"]]
        bad = put(content="?")
        assert (bad.status, "not base64" in bad.message) == (400, True)
        assert server.call("DELETE", "/fleet/v1/files?name=shop/").json == {"files": [stored.json["name"]]}
        assert server.call("DELETE", "/fleet/v1/files?name=").status == 400
