# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What archives of images hold, and what a host lacks of it."""

from __future__ import annotations

import hashlib
import io
import json
import tarfile
import typing as t
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils import _images as images

CONFIG = json.dumps({"architecture": "amd64", "rootfs": {"type": "layers"}}).encode()
ID = "sha256:" + hashlib.sha256(CONFIG).hexdigest()
OTHER = "sha256:" + "0" * 64


def digest(content: bytes) -> str:
    return "sha256:" + hashlib.sha256(content).hexdigest()


def blob(content: bytes) -> str:
    return "blobs/sha256/" + digest(content)[7:]


def write(path: Path, members: t.Mapping[str, bytes], mode: t.Any = "w") -> str:
    with tarfile.open(str(path), mode) as archive:
        for name, content in members.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return str(path)


def saved(*tags: str) -> dict[str, bytes]:
    """What an older docker save writes."""
    name = f"{ID[7:]}.json"
    manifest = [{"Config": name, "RepoTags": list(tags) or None, "Layers": ["a/layer.tar"]}]
    return {"a/layer.tar": b"layer", name: CONFIG, "manifest.json": json.dumps(manifest).encode()}


def layout(name: str = "", more: t.Sequence[t.Mapping[str, t.Any]] = ()) -> tuple[dict[str, bytes], str]:
    """An OCI layout, and the digest of its image's manifest."""
    manifest = json.dumps({"config": {"digest": ID}, "layers": [{"digest": digest(b"layer")}]}).encode()
    entry = {"digest": digest(manifest), "annotations": {"org.opencontainers.image.ref.name": name}}
    index = json.dumps({"manifests": [entry, *more]}).encode()
    files = {"oci-layout": b"{}", "index.json": index, blob(manifest): manifest, blob(CONFIG): CONFIG}
    return {**files, blob(b"layer"): b"layer"}, digest(manifest)


@pytest.mark.parametrize("mode", ["w", "w:gz", "w:bz2", "w:xz"])
def test_what_docker_saves_in_every_compression(tmp_path: Path, mode: str) -> None:
    found = images.read_archive(write(tmp_path / "a", saved("shop/web:1", "shop/web"), mode))
    assert found.docker
    assert found.images == (images.Image(ID, "", ("shop/web:1", "shop/web:latest")),)


def test_containerd_knows_what_an_older_docker_has_saved_by_a_manifest_of_its_own(tmp_path: Path) -> None:
    rootfs = {"type": "layers", "diff_ids": [digest(b"layer"), digest(b"upper")]}
    config = json.dumps({"architecture": "amd64", "os": "linux", "rootfs": rootfs}).encode()
    manifest = [{"Config": "config.json", "RepoTags": ["a:1"], "Layers": ["a/layer.tar", "b/layer.tar"]}]
    files = {"layer.tar": b"layer", "b/layer.tar": b"upper", "config.json": config}
    path = write(tmp_path / "a", {**files, "manifest.json": json.dumps(manifest).encode()})
    with tarfile.open(path, "a") as archive:
        link = tarfile.TarInfo("a/layer.tar")
        link.type, link.linkname = tarfile.SYMTYPE, "../layer.tar"
        archive.addfile(link)
    (image,) = images.read_archive(path).images
    # what containerd 1.6.20 lists when it has imported this archive
    assert image.manifest == "sha256:7e2eb595742c1039edab20569dafd312bdb1789e957a66997f2efc37216870a2"


def test_an_image_without_a_name(tmp_path: Path) -> None:
    assert images.read_archive(write(tmp_path / "a", saved())).images == (images.Image(ID, "", ()),)


def test_what_a_newer_docker_saves_has_both_digests(tmp_path: Path) -> None:
    files, manifest = layout()
    files["manifest.json"] = json.dumps([{"Config": blob(CONFIG), "RepoTags": ["a:1"], "Layers": []}]).encode()
    found = images.read_archive(write(tmp_path / "a", files))
    assert (found.docker, found.images) == (True, (images.Image(ID, manifest, ("a:1",)),))


@pytest.mark.parametrize(("name", "tags"), [("a.example/b:1", ("a.example/b:1",)), ("latest", ()), ("", ())])
def test_a_layout_of_oci(tmp_path: Path, name: str, tags: tuple[str, ...]) -> None:
    files, manifest = layout(name)
    found = images.read_archive(write(tmp_path / "a", {f"./{path}": content for path, content in files.items()}))
    assert (found.docker, found.images) == (False, (images.Image(ID, manifest, tags),))


def test_what_an_index_names_and_is_no_image_here_is_passed_over(tmp_path: Path) -> None:
    attestation = {"digest": ID, "platform": {"os": "unknown"}}
    files, _manifest = layout("a:1", [attestation, {"digest": OTHER, "platform": {"os": "linux"}}])
    inner = files.pop("index.json")
    files[blob(inner)] = inner
    outer = {"manifests": [{"digest": digest(inner), "mediaType": images.INDEXES[0]}]}
    files["index.json"] = json.dumps(outer).encode()
    (image,) = images.read_archive(write(tmp_path / "a", files)).images
    # docker on containerd lists the digest of the index
    assert (image.config, image.manifest) == (ID, digest(inner))
    assert not images.decide([image], images.parse_listing(f"{digest(inner)} a:1\n")).changed


def test_a_host_takes_the_image_for_its_own_architecture(tmp_path: Path) -> None:
    files, _manifest = layout()
    inner = json.loads(files.pop("index.json"))
    config = CONFIG.replace(b"amd64", b"arm64")
    manifest = json.dumps({"config": {"digest": digest(config)}, "layers": []}).encode()
    inner["manifests"].append({"digest": digest(manifest)})
    index = json.dumps(inner).encode()
    files |= {blob(config): config, blob(manifest): manifest, blob(index): index}
    outer = {"digest": digest(index), "annotations": {"io.containerd.image.name": "a:1"}}
    files["index.json"] = json.dumps({"manifests": [outer]}).encode()
    found = images.read_archive(write(tmp_path / "a", files)).images
    for machine, wanted in (("x86_64", ID), ("aarch64", digest(config))):
        (image,) = images.suited(found, machine)
        assert image.config == wanted
        # docker has loaded both, and given the name to the last one
        present = images.parse_listing(f"{ID} <none>:<none>\n{digest(config)} a:1\n")
        assert images.decide([image], present).tags == (((ID, "a:1"),) if machine == "x86_64" else ())
    with pytest.raises(images.ArchiveError, match=r"an image for amd64, arm64, but this host is s390x"):
        images.suited(found, "s390x")


def test_images_for_one_architecture_are_all_taken() -> None:
    several = [images.Image(ID, OTHER, ("a:1",)), images.Image(ID, OTHER, ("a:2",)), images.Image(OTHER, "", ())]
    assert images.suited(several, "x86_64") == several


def test_an_older_docker_gets_a_layout_in_its_own_form(tmp_path: Path) -> None:
    files, _manifest = layout("a:1")
    path = write(tmp_path / "a", files, "w:gz")
    target = str(tmp_path / "b")
    images.write_for_docker(path, target, images.read_archive(path).manifest)
    found = images.read_archive(target)
    assert (found.docker, found.images[0].config, found.images[0].tags) == (True, ID, ("a:1",))
    with tarfile.open(target) as archive:
        names = {member.name for member in archive}
        (entry,) = json.loads(archive.extractfile("manifest.json").read())  # type: ignore[union-attr]
    assert {entry["Config"], *entry["Layers"]} <= names


@pytest.mark.parametrize(("test", "has"), [(["CMD", "true"], True), (["NONE"], False), (None, False)])
def test_whether_an_image_has_a_health_check(tmp_path: Path, test: list[str] | None, has: bool) -> None:
    files = {**saved("a:1"), f"{ID[7:]}.json": json.dumps({"config": {"Healthcheck": {"Test": test}}}).encode()}
    assert images.read_archive(write(tmp_path / "a", files)).images[0].healthcheck is has


def test_podman_gets_an_archive_without_its_oci_layout_and_without_names(tmp_path: Path) -> None:
    path, target = write(tmp_path / "a", layout("a:1")[0], "w:gz"), str(tmp_path / "b")
    images.write_without_oci(path, target, images.read_archive(path).manifest)
    assert images.read_archive(target).images == (images.Image(ID, "", ()),)


BAD_DIGEST = {"index.json": json.dumps({"manifests": [{"digest": "md5:../../etc/passwd"}]}).encode()}


@pytest.mark.parametrize(
    ("members", "wrong"),
    [
        ({"a": b""}, "neither manifest.json"),
        ({"manifest.json": b"{"}, "its manifest.json is not valid JSON"),
        ({"manifest.json": b"[]"}, "it contains no images"),
        ({"manifest.json": b"[1]"}, "its manifest is malformed"),
        ({"manifest.json": b'[{"Config": "x"}]'}, "it refers to 'x', which is missing"),
        ({"manifest.json": b" " * (images.LIMIT + 1)}, "over the limit of"),
        (BAD_DIGEST, "it refers to the digest 'md5:../../etc/passwd'"),
        ({"index.json": b"{}"}, "it contains no images"),
        ({"index.json": b"[]"}, "its manifest is malformed"),
    ],
)
def test_archives_of_a_wrong_form(tmp_path: Path, members: dict[str, bytes], wrong: str) -> None:
    with pytest.raises(images.ArchiveError, match="is not a valid image archive: ") as caught:
        images.read_archive(write(tmp_path / "a", members))
    assert wrong in str(caught.value)


@pytest.mark.parametrize("content", [b"", b"text", b"\x28\xb5\x2f\xfd\0\0\0\0", b"\x1f\x8b\x08\0" + b"x" * 40])
def test_what_is_no_archive_at_all(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "a").write_bytes(content)
    with pytest.raises(images.ArchiveError, match="cannot be read as tar"):
        images.read_archive(str(tmp_path / "a"))


def test_no_archive_is_named() -> None:
    with pytest.raises(images.ArchiveError, match="src is empty"):
        images.read_archive("")


def test_an_archive_that_ends_too_early(tmp_path: Path) -> None:
    whole = Path(write(tmp_path / "a", saved("a:1"), "w:gz")).read_bytes()
    (tmp_path / "b").write_bytes(whole[: len(whole) // 2])
    with pytest.raises(images.ArchiveError):
        images.read_archive(str(tmp_path / "b"))


# --- decisions ------------------------------------------------------------------------------------------------

WEB = images.Image(ID, "", ("shop/web:1",))


@pytest.mark.parametrize(
    ("listing", "load", "tags"),
    [
        ("", True, ()),
        (f"{OTHER} shop/web:1\n", True, ()),
        (f"{ID} shop/web:1\n", False, ()),
        (f"{ID[7:]} localhost/shop/web:1\n", False, ()),
        (f"{ID} docker.io/shop/web:1\n", False, ()),
        (f"{ID} <none>:<none>\n", False, ((ID, "shop/web:1"),)),
        (f"{ID} shop/web:2\n{OTHER} shop/web:1\n", False, ((ID, "shop/web:1"),)),
    ],
)
def test_what_a_host_lacks(listing: str, load: bool, tags: tuple[tuple[str, str], ...]) -> None:
    decision = images.decide([WEB], images.parse_listing(listing))
    assert decision == images.Decision(load, tags)
    assert decision.changed == (load or bool(tags))


def test_an_engine_may_know_an_image_by_its_manifest() -> None:
    image = images.Image(ID, OTHER, ("a:1",))
    assert not images.decide([image], images.parse_listing(f"{OTHER} a:1\n")).changed


def test_one_missing_image_of_two_is_enough_to_load() -> None:
    assert images.decide([WEB, images.Image(OTHER, "", ())], images.parse_listing(f"{ID} shop/web:1\n")).load


@pytest.mark.parametrize(
    ("name", "full"),
    [
        ("a", "a:latest"),
        ("a:1", "a:1"),
        ("registry.example:5000/a", "registry.example:5000/a:latest"),
        ("docker.io/library/a", "a:latest"),
        ("a@sha256:0", "a@sha256:0"),
    ],
)
def test_names(name: str, full: str) -> None:
    assert images.full_name(name) == full
