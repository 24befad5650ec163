# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Large project files: what is sent, read and stored for them, and how much of etcd they may take."""

import asyncio
import hashlib
import json
import random
import time
from contextlib import closing
from dataclasses import replace

import pytest
from instant_cluster import InstantCluster
from memory_etcd import MemoryEtcd, file_store
from shop import WEB, send
from support import docker_compose
from support.wait import wait
from test_data_modules import FILE, once, play
from test_operations import await_first_backup

from flotilla import etcd
from flotilla.common.protocol import OURS
from flotilla.common.unit.records import FILE_MAX, FILES
from flotilla.deploy import pieces as client_pieces
from flotilla.deploy.application import Application
from flotilla.deploy.apply import Options, apply
from flotilla.deploy.errors import RefusedError
from flotilla.deploy.follow import Observer
from flotilla.deploy.sources import Sources
from flotilla.fleetd.protection import verify
from flotilla.fleetd.releases import pieces, space
from flotilla.fleetd.releases.store import ConflictError
from flotilla.node import saved_release
from flotilla.plan import project_files
from flotilla.plan.errors import PlanError
from flotilla.spec.deployment import Deployment
from flotilla.spec.project_files import FOLDER, Entry, Piece, ProjectFiles, encode_content, unpack
from flotilla.spec.request import PieceUpload
from flotilla.spec.service import Service
from flotilla.store.files import Cipher, File, FileStore

MOUNT = "volumes: ['./html:/www:ro']"
SIZE = 600_000


def write_files(folder, *names, size=SIZE):
    """Give files of ``./html`` new contents, and return those of all."""
    (folder / "html").mkdir(parents=True, exist_ok=True)
    for name in names:
        (folder / "html" / name).write_bytes(random.randbytes(size))
    return {path.name: path.read_bytes() for path in (folder / "html").iterdir()}


class Meter:
    """The keys that etcd has looked up, and the bytes of the values that it has read for that and has written."""

    def __init__(self, server, monkeypatch):
        self.keys, self.read, self._server = set(), 0, server
        self._start, select = len(server.history), server.select

        def counted(key, end=b""):
            found = select(key, end)
            self.keys.update(kv.key for kv in found)
            self.read += sum(len(kv.value) for kv in found)
            return found

        monkeypatch.setattr(server, "select", counted)

    @property
    def written(self):
        return sum(len(event.kv.value) for event in self._server.history[self._start :] if event.kv)


class Site:
    """Applications that mount ``./html``, on a cluster whose releases are up at once."""

    def __init__(self, cluster, folder):
        self.cluster, self.folder, self.files = cluster, folder, cluster.store.files
        self.server = cluster.store.etcd.server

    def up(self, name, *changed, size=SIZE, more="", **options):
        write_files(folder := self.folder / name, *changed, size=size)
        (folder / "compose.yaml").write_text(f"services: {{web: {{image: 'web:1', {MOUNT}}}, {more}}}")
        application = Application(Sources(name, ["compose.yaml"], str(folder)))
        return apply(application, self.cluster, Options(author="ada", commit="none", **options), Observer())

    def list_numbers(self, name):
        return [status.number for status in self.cluster.state(name).application.releases]

    def count_stored(self):
        return sum(piece.size for piece in asyncio.run(self.files.list_pieces()).values())


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", docker_compose.path())
    with closing(InstantCluster(tmp_path)) as cluster:
        yield Site(cluster, tmp_path)


def read_on_machine(shop):
    """Return the files of ``./html`` as the machine of the first replica has them."""
    (machine,) = (machine for machine in shop.cluster.machines if WEB[0] in machine.systemd.active)
    parts = (
        machine.agent.files.directory / path.removeprefix(f"{FILES}/") for path in shop.spec().project_files[0].parts
    )
    return {
        path: bytes(data) for path, data in unpack(b"".join(part.read_bytes() for part in parts))[1].items() if path
    }


def test_large_files_reach_machines_and_come_back_with_a_rollback(shop, endpoints):
    first = write_files(shop.folder, "a", "b")
    assert "Sending 1.2 MB" in shop.up(1, web=MOUNT)
    assert read_on_machine(shop) == first
    second = write_files(shop.folder, "b")
    shop.up(1, web=MOUNT)
    assert read_on_machine(shop) == second
    shop.ok("rollback")
    assert read_on_machine(shop) == first

    prefix, written = shop.cluster.store.keys.prefix, [event.kv for event in endpoints.history if event.kv]
    assert max(len(kv.value) for kv in written if kv.key.startswith(prefix)) < 50_000, "which watches carry"
    assert not any(first["a"][:32] in kv.value for kv in written)
    assert not any(hashlib.sha256(first["a"][:FILE_MAX]).hexdigest().encode() in kv.value for kv in written)
    shop.ok("down", "-v", "--yes")
    assert not [key for key in endpoints.keys if "/Tree." in key]


def test_large_files_come_back_after_down(shop):
    first = write_files(shop.folder, "a")
    shop.up(1, web=MOUNT)
    assert "/www" in shop.ok("config")
    shop.ok("down")
    shop.cluster.run(shop.cluster.store.files.remove_abandoned(time.time() + 60))
    assert "Sending" not in shop.up(1, web=MOUNT)
    assert read_on_machine(shop) == first
    write_files(shop.folder, "a")
    shop.up(1, web=MOUNT)
    shop.ok("down")
    shop.ok("rollback", "1")
    assert read_on_machine(shop) == first


def test_clones_get_large_files_and_take_none_of_their_source_with_them(shop, monkeypatch):
    monkeypatch.setattr(verify, "MONITOR_SECONDS", 0)
    shop.cluster.volumes["a"], contents = {"shop_data"}, write_files(shop.folder, "a")
    services = FILE["services"] | {"web": {"image": "web:1", "volumes": ["./html:/www:ro"]}}
    (shop.folder / "compose.yaml").write_text(json.dumps(FILE | {"services": services}))
    shop.ok("up")
    await_first_backup(shop)
    stored = shop.cluster.run(shop.cluster.store.files.list_pieces())
    shop.ok("verify")
    assert "Sending 0.6 MB" in shop.ok("up", "-p", "preview", "--clone=shop")
    assert (shop.starts("shop-verify-web@1.service"), shop.starts("preview-web@1.service")) == (1, 1)
    shop.ok("-p", "preview", "down", "--yes")
    assert shop.cluster.run(shop.cluster.store.files.list_pieces()) == stored
    assert read_on_machine(shop) == contents


def test_the_module_sends_large_files(shop):
    contents = write_files(shop.folder, "a", "b")
    shop.write(1, web=MOUNT)
    results = play(shop, *(once("deploy", key, compose=["compose.yaml"], monitor=0) for key in ("first", "again")))
    assert [(result["failed"], result["changed"]) for result in results.values()] == [(False, True), (False, False)]
    assert read_on_machine(shop) == contents


def test_a_new_leader_reads_no_files(shop, monkeypatch):
    shop.up(1, web="environment: {A: b}")
    read, real = [], MemoryEtcd.range

    async def spy(*arguments, **options):
        result = await real(*arguments, **options)
        read.extend(kv.key for kv in result.kvs)
        return result

    name = shop.cluster.run(shop.cluster.store.files.put(File("other/Tree.of-an-earlier-version", b"a")))[0]
    monkeypatch.setattr(MemoryEtcd, "range", spy)
    (old,) = (machine for machine in shop.cluster.machines if machine.leader.leading)
    shop.cluster.kill_leader()
    others = [machine.leader for machine in shop.cluster.machines if machine is not old]
    wait("a new leader", 60, lambda: any(leader.leading for leader in others))
    assert shop.cluster.store.keys.file(name) not in read
    assert any(WEB[0] in leader.records.units and "shop" in leader.records.applications for leader in others)


async def test_a_listing_around_a_prefix_has_all_other_keys(tmp_path, monkeypatch):
    client, keys = file_store(tmp_path).etcd, [f"/t/{kind}/{number}" for kind in "abc" for number in range(4)]
    await etcd.write(client, [etcd.op_put(key, "") for key in (*keys, "/u")])
    monkeypatch.setattr(etcd.batches, "PAGE", 2)
    assert [kv.key for kv in (await etcd.read_around(client, "/t/", "/t/b/")).kvs] == [*keys[:4], *keys[8:]]


def test_what_is_unchanged_is_not_sent_read_or_stored_again(site, monkeypatch):
    site.up("shop", *"abcdef")
    assert len(json.dumps(site.cluster.last_request)) < 10_000
    meter = Meter(site.server, monkeypatch)
    assert not site.up("shop").changed
    assert (meter.written, [key for key in meter.keys if "/content/" in key]) == (0, [])
    site.up("shop", "c")
    assert SIZE < meter.written < SIZE + 50_000
    assert meter.read < SIZE / 2


def test_a_release_looks_at_no_file_of_another_application(site, monkeypatch):
    site.up("shop-large", "a", "b")
    meter = Meter(site.server, monkeypatch)
    site.up("shop", "a")
    site.up("shop", "a", size=10)
    assert not [key for key in meter.keys if "shop-large/Tree." in key or "file/shop-large/" in key]


def test_the_same_content_of_another_application_is_not_found(site):
    site.up("theirs", "a")
    (site.folder / "theirs").rename(site.folder / "shop")
    plan = site.up("shop", dry_run=True).plan
    assert {*plan.new_files} == plan.versions.keys()
    theirs = {name.partition("@")[2] for name in asyncio.run(site.files.names())}
    assert theirs.isdisjoint(name.partition("@")[2] for name in plan.versions.values())


def test_pieces_that_an_earlier_version_has_stored_stay_in_use(site, monkeypatch):
    with monkeypatch.context() as earlier:  # which sent all trees in the request, and stored them as other files
        earlier.setattr(client_pieces, "INLINE_MAX", 10**9)
        site.up("shop", "a", "b")
    assert not site.count_stored()
    outcome = site.up("shop")
    assert (outcome.changed, outcome.plan.new_files, site.list_numbers("shop")) == (False, (), [1])
    site.up("shop", "b")
    assert SIZE < site.count_stored() < SIZE + 1000

    async def read_backup():
        members = saved_release.read_members(site.files, "shop", 2)
        return {path.rpartition("/")[2]: content async for path, content in members if "/project/" in path}

    assert asyncio.run(read_backup()) == write_files(site.folder / "shop")


OLD_PIECE = "shop/Tree.html.top.0@56aed15a21ad27e9"
#: As ee67caf9 has stored them, with the key of ``file_store``.
OLD_RECORDS = {
    f"/t/file/{OLD_PIECE}": (
        '{"data": "pmQebxSRxHsIx6wZmzTu/1JhVWeZGFx+hJ8xz41C8Bsed/FZ+MmHOn+X2lwJzyoJIB/WXkG/FeotMPudv0xTGw88S3Qme1cQ0ks'
        "SzUn35Ks3T9XQNHjzuogEBqq1QbG5hVgDhbawRbjsy8RGlaPSfBQBw/PUVyF6bA5x5/yheJhB2AynZmzb+WFKtiwbpOvmr1ypEkC3FSSFL8d"
        'I3wlQw784Zgc6", "mode": "0400"}'
    ),
    "/t/release/shop/1": '{"files":["shop/Tree.html.top.0@56aed15a21ad27e9"]}',
}


async def test_a_piece_in_the_old_format_is_found_read_and_kept(tmp_path, monkeypatch):
    monkeypatch.setattr(client_pieces, "INLINE_MAX", 0)
    files, client = file_store(tmp_path), client_pieces.Pieces("shop")
    await etcd.write(files.etcd, [etcd.op_put(*record) for record in OLD_RECORDS.items()])
    tree = [Entry("", FOLDER, 0o755), Entry("a", content=encode_content(b"\xff\0old"))]
    deployment, name = client.take_from(Deployment("shop", trees={"html": tree})), OLD_PIECE.partition("@")[0]
    assert await pieces.find_versions(files, deployment, ()) == [(name, OLD_PIECE, False)]
    await pieces.check_trees(files, deployment, {name: OLD_PIECE}, ())
    assert await files.remove_unused("shop/") == []
    assert await files.read([OLD_PIECE]) == [File(OLD_PIECE, client.contents[0].content, "0400")]
    await files.etcd.txn([], [etcd.op_delete("/t/release/shop/1")])
    assert (await files.remove_unused("shop/"), files.etcd.server.keys) == ([OLD_PIECE], {})


def test_a_rotation_of_the_key_changes_no_unit(site):
    site.up("shop", "a")
    key = site.folder / "files.key"
    key.rename(others := key.with_suffix(".other-keys"))
    key.write_text("a new key")
    assert asyncio.run(site.files.reencrypt())["reencrypted"] == (names := asyncio.run(site.files.names()))
    others.unlink()
    assert not site.up("shop").changed
    assert len(asyncio.run(FileStore(site.files.etcd, site.files.keys, Cipher(key)).read(names))) == len(names)


def test_a_deployment_of_one_service_keeps_the_pieces_of_another(site):
    other = "api: {image: 'api:%d'}"
    before = site.up("shop", "a", more=other % 1).plan.release.files
    after = site.up("shop", "a", more=other % 2, only=["api"]).plan.release.files
    assert {name for name in before if "/Tree." in name} == {name for name in after if "/Tree." in name} != set()
    assert site.count_stored() < SIZE + 1000


def test_the_history_is_shortened_to_its_budget(site, monkeypatch):
    monkeypatch.setattr(space, "HISTORY_MAX", 4 * SIZE + 10_000)
    for _number in range(4):
        assert "no rollback" not in "".join(site.up("shop", "a").plan.warnings)
    # the second release has the files of the first for its own rollback
    assert "no rollback to release 1, 2:" in "".join(site.up("shop", "a").plan.warnings)
    assert site.list_numbers("shop") == [3, 4, 5]
    assert site.count_stored() <= space.HISTORY_MAX
    monkeypatch.setattr(space, "HISTORY_MAX", 1)
    site.up("shop", "a")
    assert site.list_numbers("shop") == [5, 6], "the one that ran stays"


def test_a_release_that_does_not_fit_is_refused_first_and_smaller_ones_go_on(site, monkeypatch):
    site.server.quota = 9_000_000
    site.up("large", "a")
    site.up("large", "a")
    meter = Meter(site.server, monkeypatch)
    with pytest.raises(RefusedError, match=r"large has 0\.6 MB of new files, .* 1\.2 MB are files of large.*down -v"):
        site.up("large", "a")
    assert not meter.written
    assert site.up("smaller", "a", size=200_000).changed
    site.server.quota = 1_500_000
    assert site.up("small", "a", size=1000).changed


async def test_a_refusal_names_no_other_application_to_a_deployer(tmp_path):
    files = file_store(tmp_path)
    await files.put_piece("canary/Tree.t.top.0", b"a")
    files.etcd.server.quota = 1
    assert "canary" in await space.judge_release(files, "shop", 1, True, names_others=True)
    assert "canary" not in await space.judge_release(files, "shop", 1, True, names_others=False)


async def test_uploads_without_a_plan_end_at_the_same_limits(tmp_path, monkeypatch):
    files = file_store(tmp_path)
    monkeypatch.setattr(space, "APPLICATION_MAX", 1500)
    await pieces.receive(files, "shop", PieceUpload("t", "top.0", encode_content(bytes(1000))))
    with pytest.raises(PlanError, match="are allowed"):
        await pieces.receive(files, "shop", PieceUpload("t", "top.1", encode_content(bytes(1000))))
    files.etcd.server.quota = 4000
    with pytest.raises(PlanError, match="etcd has room for"):
        await pieces.receive(files, "other", PieceUpload("t", "top.0", encode_content(bytes(1000))))
    assert len(await files.names()) == 1


def test_pieces_that_no_release_has_come_to_name_are_removed(site):
    site.up("shop", "a")
    used = asyncio.run(site.files.names())
    asyncio.run(site.files.put_piece("never/Tree.t.top.0", b"a"))
    asyncio.run(site.files.remove_abandoned(time.time() - 60))
    assert len(asyncio.run(site.files.names())) == len(used) + 1
    asyncio.run(site.files.remove_abandoned(time.time() + 60))
    assert asyncio.run(site.files.names()) == used
    assert not [key for key in site.server.keys if "never" in key]


async def test_a_piece_stays_that_a_release_names_while_unused_ones_are_removed(tmp_path, monkeypatch):
    files = file_store(tmp_path)
    for name in ("top.0", "top.1"):  # of an interrupted deployment
        await files.put_piece(f"shop/Tree.t.{name}", b"a")
    needed, real = (await files.names())[0], files.etcd.txn

    async def store_release_first(*arguments):
        monkeypatch.undo()
        await real([], [etcd.op_put(files.keys.release("shop", 1), json.dumps({"files": [needed]}))])
        return await real(*arguments)

    monkeypatch.setattr(files.etcd, "txn", store_release_first)
    await files.remove_abandoned(time.time() + 60)
    assert await files.names() == [needed]


def test_a_release_whose_pieces_have_not_arrived_is_not_stored(site, monkeypatch):
    monkeypatch.setattr(site.cluster, "store_pieces", lambda *_arguments: None)
    with pytest.raises(ConflictError, match="which the cluster lacks"):
        site.up("shop", "a")
    assert site.list_numbers("shop") == []


@pytest.mark.parametrize("wrong", [{"tree": "../other"}, {"name": "top.0@" + "0" * 16}, {"content": "?"}, {"name": 1}])
def test_an_invalid_upload_is_refused(shop, wrong):
    body = {"tree": "t", "name": "top.0", "content": "YQ=="}
    assert send(shop, "PUT", "/applications/shop/pieces", body | wrong, OURS)[0] == 400
    assert shop.files() == []


TOP = {"": ["folder", "", 0, 0o755, 0, 0]}


@pytest.mark.parametrize(
    ("listing", "contents", "words"),
    [
        (TOP | {"f": ["file", "", 1, 0o644, 0, 0], "l": ["link", "", 30, 0o777, 0, 0]}, b"\0" + b"f" * 30, ""),
        (TOP | {"../f": ["file", "", 1, 0o644, 0, 0]}, b"a", "not a new name"),
        (TOP | {"f": ["file", "", 1, 0o4755, 0, 0]}, b"a", "invalid kind, mode or owner"),
        (TOP | {"f": ["link", "", 1, 0o777, 0, 0]}, b"/", "no file 'f'"),
        (TOP | {"l": ["link", "", 30, 0o777, 0, 0]}, b"f" * 29 + b"\0", "without a valid target"),
        (TOP | {"f": ["file", "", 2, 0o644, 0, 0]}, b"a", "other sizes"),
        (TOP | {"f": ["file", "", "1", 0o644, 0, 0]}, b"a", "is invalid"),
        ([], b"", "is invalid"),
    ],
)
async def test_the_tree_in_pieces_is_checked(tmp_path, listing, contents, words):
    files, archive = file_store(tmp_path), json.dumps(listing).encode() + b"\n" + contents
    cut = {f"top.{start // 20}": archive[start : start + 20] for start in range(0, len(archive), 20)}
    for name, content in cut.items():
        await pieces.receive(files, "shop", PieceUpload("t", name, encode_content(content)))
    service = Service(name="web", image="web", project_files=(ProjectFiles("./f", "t", target="/f", file="f"),))
    described = [Piece(name, hashlib.sha256(content).hexdigest(), len(content)) for name, content in cut.items()]
    deployment = Deployment("shop", [service], pieces={"t": described})
    versions = {name: version for name, version, _is_new in await pieces.find_versions(files, deployment, ())}
    if words:
        with pytest.raises(PlanError, match=words):
            await pieces.check_trees(files, deployment, versions, ())
    else:
        assert await pieces.check_trees(files, deployment, versions, ()) is None


def test_pieces_in_a_request_are_checked():
    piece = Piece("top.0", "0" * 64, FILE_MAX)

    def find_errors(*given):
        return "".join(project_files.find_errors(Deployment("shop", pieces={"t": given})))

    assert not find_errors(piece)
    for wrong in ((), (piece, piece), (replace(piece, name="../a"),), (replace(piece, size=-1),)):
        assert "its pieces are invalid" in find_errors(*wrong)
    assert "60.5 MB, and 60 are allowed" in find_errors(*(replace(piece, name=f"top.{n}") for n in range(121)))
