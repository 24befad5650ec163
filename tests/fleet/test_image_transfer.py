# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An image goes from one machine to another over loopback, with docker played by a script."""

import io
import json
import os
import socket
import tarfile
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest

from flotilla.messages.errors import CtlError
from flotilla.messages.machine_requests import Image, ImageDelivery, ImageFetch
from flotilla.node import image_transfer, images, transfer_ports

DOCKER = """#!/bin/sh
cd "$(dirname "$0")"
case "$1 $2 $4" in
"save "*) echo "$3" >>saves; test ! -e full || { echo no space left >&2; exit 1; }; cat saved.tar ;;
"tag "*) echo "$2 $3" >>tags ;;
"load "*) cat >loaded.tar; test ! -e refuses || { echo layer is missing >&2; exit 1; } ;;
"--version "*) cat version ;;
"image ls "*) echo own ;;
"image inspect own") cat own.json ;;
*) echo '[{"Id": "app", "Architecture": "s390x", "RootFS": {"Layers": ["base", "lib", "app", "base"]}}]' ;;
esac
"""
LAYERS = ["1/layer.tar", "2/layer.tar", "3/layer.tar", "4/layer.tar"]


@pytest.fixture
def engine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The folder of the script. The image's last layer is its first one again, which docker saves as a link."""
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(transfer_ports, "STATE", str(tmp_path))
    monkeypatch.setattr(image_transfer, "STATE", str(tmp_path))
    monkeypatch.setattr(images, "NOTE_IMAGES", "true")
    (tmp_path / "last-port").write_text(str(transfer_ports.REPLICA_PORTS[os.getpid() % 800]))
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    (tmp_path / "version").write_text("Docker version 20.10")
    (tmp_path / "own.json").write_text('[{"Id": "own", "RootFS": {"Layers": ["base", "lib", "other"]}}]')
    contents = {
        **dict.fromkeys(LAYERS[:3], "data"),
        "index.json": "{}",
        "manifest.json": json.dumps([{"Layers": LAYERS}]),
    }
    with tarfile.open(tmp_path / "saved.tar", "w") as saved:
        link = tarfile.TarInfo(LAYERS[3])
        link.type, link.linkname = tarfile.SYMTYPE, f"../{LAYERS[0]}"
        saved.addfile(link)
        for name, text in contents.items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            saved.addfile(member, io.BytesIO(text.encode()))
    return tmp_path


@pytest.fixture
def waiting(engine: Path) -> Iterator[tuple[ImageDelivery, Future[int]]]:
    """What a sender is told, and the receiver's result."""
    with ThreadPoolExecutor() as pool, image_transfer.listening("app:1", "127.0.0.1") as receiver:
        yield receiver.delivery, pool.submit(image_transfer.receive, receiver, False)
        receiver.listener.shutdown(socket.SHUT_RDWR)


def loaded(engine: Path) -> list[str]:
    """The files with content that the engine was given."""
    with tarfile.open(engine / "loaded.tar", "r:") as archive:
        return [member.name for member in archive if member.size]


@pytest.mark.parametrize(
    ("file", "text", "sent"),
    [
        ("version", "Docker version 20.10", [LAYERS[0], LAYERS[2], "index.json"]),
        ("version", "podman version 5.4.2", [LAYERS[0], LAYERS[2]]),
        ("own.json", '[{"Id": "", "RootFS": {"Layers": ["lib"]}}]', [*LAYERS[:3], "index.json"]),
        ("own.json", '[{"Id": "", "RootFS": {"Layers": ["base"]}, "Descriptor": {}}]', [*LAYERS[:3], "index.json"]),
    ],
)
def test_only_layers_that_the_engine_can_reuse_are_left_out(
    engine: Path, waiting: tuple[ImageDelivery, Future[int]], file: str, text: str, sent: list[str]
) -> None:
    (engine / file).write_text(text)
    image_transfer.deliver(waiting[0])
    assert 0 < waiting[1].result(10) < (engine / "loaded.tar").stat().st_size
    assert loaded(engine) == [*sent, "manifest.json"]


def test_an_engine_that_misses_a_layer_may_be_sent_all(
    engine: Path, waiting: tuple[ImageDelivery, Future[int]]
) -> None:
    (engine / "refuses").touch()
    image_transfer.deliver(waiting[0])
    with pytest.raises(image_transfer.LoadError, match="layer is missing"):
        waiting[1].result(10)


def test_each_side_refuses_a_stranger_and_the_right_sender_still_gets_through(
    engine: Path, waiting: tuple[ImageDelivery, Future[int]]
) -> None:
    delivery, result = waiting
    socket.create_connection((delivery.address, delivery.port)).close()
    with pytest.raises(CtlError, match="cannot send app:1"):
        image_transfer.deliver(replace(delivery, token="0" * 32))
    with pytest.raises(CtlError, match="is not the machine that has asked"):
        image_transfer.deliver(replace(delivery, fingerprint="0" * 64))
    assert not (engine / "loaded.tar").exists()
    image_transfer.deliver(delivery)
    assert result.result(10)


def test_an_image_that_is_there_under_another_name_is_neither_saved_nor_sent(
    engine: Path, waiting: tuple[ImageDelivery, Future[int]]
) -> None:
    """Also in containerd's store, which takes only whole images."""
    own = {"Id": "sha256:own", "RootFS": {"Layers": ["base", "lib", "app", "base"]}, "Descriptor": {}}
    (engine / "own.json").write_text(json.dumps([own]))
    image_transfer.deliver(waiting[0])
    assert waiting[1].result(10) == 0
    assert (engine / "tags").read_text() == "sha256:own app:1\n"
    assert not (engine / "saves").exists()


def test_a_sender_that_cannot_save_says_why(engine: Path, waiting: tuple[ImageDelivery, Future[int]]) -> None:
    (engine / "full").touch()
    with pytest.raises(CtlError, match="no space left"):
        image_transfer.deliver(waiting[0])


def test_a_digest_is_not_taken_from_a_machine_of_another_architecture(
    engine: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(images, "keep", lambda _name: True)
    with ThreadPoolExecutor() as pool, image_transfer.listening("app@sha256:1a", "127.0.0.1") as receiver:
        sent = pool.submit(image_transfer.deliver, receiver.delivery)
        with pytest.raises(CtlError, match="s390x"):
            image_transfer.receive(receiver, False)
    assert isinstance(sent.exception(), CtlError)
    assert not (engine / "loaded.tar").exists()


def test_fetches_at_the_same_time_bring_each_layer_once(engine: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The leader asks for two images with the same base, and a deployment for one of them."""
    present: dict[str, Image] = {}
    sent: list[str] = []

    def transfer(_session: object, name: str, _source: str, whole: bool) -> int:
        sent.extend([name] if present else ["base", name])
        time.sleep(0.3)
        present[name] = Image(name)
        return 1

    monkeypatch.setattr(image_transfer, "_fetch_from", transfer)
    monkeypatch.setattr(images, "images", lambda names: {name: present[name] for name in names if name in present})
    wanted = [ImageFetch(name, ("source",)) for name in ("web:1", "worker:1", "web:1")]
    with ThreadPoolExecutor(len(wanted)) as pool:
        list(pool.map(lambda one: image_transfer.fetch(cast(Any, None), one), wanted))
    assert sorted(sent) == ["base", "web:1", "worker:1"]


def test_a_machine_gives_the_tag_of_a_release_to_its_own_image_of_that_content(
    engine: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(images, "images", lambda _names: {})
    (own,) = map(Image.from_inspection, json.loads((engine / "own.json").read_text()))
    assert not images.keep(f"app:flotilla-{'0' * 32}")
    assert images.keep(name := f"app:flotilla-{own.content[:32]}")
    assert (engine / "tags").read_text() == f"sha256:own {name}\n"


def test_a_machine_listens_without_a_configuration_of_openssl(monkeypatch: pytest.MonkeyPatch) -> None:
    """The bundle's openssl looks for it where Debian has it, and other systems do not."""
    monkeypatch.setenv("OPENSSL_CONF", "/nowhere/openssl.cnf")
    with image_transfer.listening("app:1", "127.0.0.1") as receiver:
        assert len(receiver.delivery.fingerprint) == 64
