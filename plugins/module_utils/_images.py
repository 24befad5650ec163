# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Archives of container images: what is in one, and what is to be done with it on a host that has some images already.

`read_archive` reads a file, `decide` is pure; both run on the controller and on hosts.
"""

from __future__ import annotations

import hashlib
import io
import json
import lzma
import posixpath
import re
import tarfile
import typing as t
import zlib

LIMIT = 8 << 20  # octets of a manifest or of an image's configuration
DIGEST = re.compile(r"^sha256:[0-9a-f]{64}$")
# Where podman says which registry an image that was loaded is from, docker says nothing.
IMPLIED = re.compile(r"^(docker\.io/library/|docker\.io/|localhost/)")
# What images call the machines that the kernel calls otherwise.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "armv6l": "arm", "i686": "386"}
INDEXES = ("application/vnd.oci.image.index.v1+json", "application/vnd.docker.distribution.manifest.list.v2+json")


class ArchiveError(Exception):
    """An archive that cannot be used; the text is one sentence for the user."""


class Image(t.NamedTuple):
    """One image: the digest of its configuration, that of its manifest ("" when it is not known), its names.

    Where the archive names an index, as for an image with attestations, its digest stands for that of the manifest.
    With several images in such an index, each has its architecture, and a host takes one of them.
    `healthcheck` says whether its configuration has a health check.
    """

    config: str
    manifest: str
    tags: tuple[str, ...]
    architecture: str = ""
    healthcheck: bool = False

    @property
    def ids(self) -> tuple[str, ...]:
        """Under what an engine may know it: docker by its configuration, docker on containerd by its manifest."""
        return tuple(digest for digest in (self.config, self.manifest) if digest)


class Archive(t.NamedTuple):
    """What an archive holds. `layers` are the members of each image, for archives that docker has not written."""

    images: tuple[Image, ...]
    docker: bool
    manifest: bytes  # manifest.json, as docker would have written it


class Decision(t.NamedTuple):
    """What is to be done: whether to load the archive, and names to give to images that are there, as (id, name)."""

    load: bool
    tags: tuple[tuple[str, str], ...]

    @property
    def changed(self) -> bool:
        """Whether anything is to be done."""
        return self.load or bool(self.tags)


def full_name(name: str) -> str:
    """A name as docker lists it: without an implied registry, with a tag."""
    short = IMPLIED.sub("", name)
    return short if "@" in short or ":" in short.rpartition("/")[2] else f"{short}:latest"


def parse_listing(text: str) -> dict[str, set[str]]:
    """Images of a host by their ids, with their names, from lines "ID NAME:TAG"."""
    names_by_id: dict[str, set[str]] = {}
    for line in text.splitlines():
        identity, _space, name = line.strip().partition(" ")
        if not identity:
            continue
        names = names_by_id.setdefault(identity if ":" in identity else f"sha256:{identity}", set())
        if name and "<none>" not in name:
            names.add(full_name(name))
    return names_by_id


def suited(images: t.Iterable[Image], machine: str) -> list[Image]:
    """The images for one host: of what is there for several architectures, only that for its own.

    Raises ArchiveError when there is none for it.

    :param machine: as the kernel calls it
    """
    architecture = ARCHITECTURES.get(machine, machine)
    choices: dict[t.Any, list[Image]] = {}
    for image in images:
        choices.setdefault((image.manifest, image.tags) if image.architecture else image, []).append(image)
    chosen = []
    for several in choices.values():
        fit = [image for image in several if image.architecture in ("", architecture)]
        if not fit:
            others = ", ".join(image.architecture for image in several)
            raise ArchiveError(
                f"the archive has an image for {others}, but this host is {architecture}: add one for {architecture}"
            )
        chosen.append(fit[0])
    return chosen


def decide(images: t.Iterable[Image], present: t.Mapping[str, t.AbstractSet[str]]) -> Decision:
    """What makes a host have all images under all their names."""
    tags: list[tuple[str, str]] = []
    load = False
    for image in images:
        known = [identity for identity in image.ids if identity in present]
        if not known:
            load = True
            continue
        tags += [(known[0], tag) for tag in image.tags if full_name(tag) not in present[known[0]]]
    return Decision(load, tuple(tags))


# --- archives -------------------------------------------------------------------------------------------------


class _Members:
    """Files of a tar archive by their names."""

    def __init__(self, archive: tarfile.TarFile) -> None:
        self._archive = archive
        self._known = {member.name.lstrip("./"): member for member in archive.getmembers()}

    def has(self, name: str) -> bool:
        return name in self._known

    def read(self, name: str) -> bytes:
        member = self._known.get(name)
        stream = self._archive.extractfile(member) if member is not None and member.isfile() else None
        if member is None or stream is None:
            raise ArchiveError(f"it refers to {name!r}, which is missing")
        if member.size > LIMIT:
            raise ArchiveError(f"its {name} is {member.size} bytes, over the limit of {LIMIT}")
        return stream.read()

    def size(self, name: str) -> int:
        """Octets of a file, or of the one that a link stands for, as older dockers have it for layers; -1 for none."""
        member = self._known.get(name)
        if member is not None and member.issym():
            member = self._known.get(posixpath.normpath(posixpath.join(posixpath.dirname(name), member.linkname)))
        return member.size if member is not None else -1

    def json(self, name: str) -> t.Any:
        try:
            return json.loads(self.read(name).decode())
        except ValueError as error:
            raise ArchiveError(f"its {name} is not valid JSON ({error})") from None

    def blob(self, digest: t.Any) -> str:
        """The name of a blob. Raises ArchiveError for what is no digest."""
        if not isinstance(digest, str) or not DIGEST.match(digest):
            raise ArchiveError(f"it refers to the digest {digest!r}, but only sha256 is supported")
        return f"blobs/sha256/{digest[7:]}"


def _digest(content: bytes) -> str:
    return "sha256:" + hashlib.sha256(content).hexdigest()


def _manifests(members: _Members, entry: t.Any, depth: int = 3) -> t.Iterator[dict[str, t.Any]]:
    """Each image's manifest below an entry of an index; attestations are passed over."""
    name = members.blob(entry.get("digest"))
    if not members.has(name) or (entry.get("platform") or {}).get("os") == "unknown":
        return  # an index may name platforms that are not in the archive
    content = members.json(name)
    if entry.get("mediaType") in INDEXES or "manifests" in content:
        if depth > 0:
            for inner in content.get("manifests") or []:
                yield from _manifests(members, inner, depth - 1)
        return
    yield content


def _oci_names(entry: t.Any) -> tuple[str, ...]:
    notes = entry.get("annotations") or {}
    name = notes.get("io.containerd.image.name") or notes.get("org.opencontainers.image.ref.name") or ""
    # a reference of OCI may be a bare tag, which names no image
    return (full_name(name),) if ":" in name or "/" in name else ()


def _has_healthcheck(configuration: t.Any) -> bool:
    test = ((configuration.get("config") or {}).get("Healthcheck") or {}).get("Test") or ["NONE"]
    return bool(test[0] != "NONE")


def _read_oci(members: _Members) -> Archive:
    images, written = [], []
    for entry in members.json("index.json").get("manifests") or []:
        manifests = list(_manifests(members, entry))
        for manifest in manifests:
            config = manifest["config"]["digest"]
            tags = _oci_names(entry)
            configuration = members.json(members.blob(config))
            architecture = str(configuration["architecture"]) if len(manifests) > 1 else ""
            # docker on containerd knows an image by what the archive's own index names, be it an index again
            images.append(Image(config, entry["digest"], tags, architecture, _has_healthcheck(configuration)))
            layers = [members.blob(layer["digest"]) for layer in manifest["layers"]]
            written.append({"Config": members.blob(config), "RepoTags": list(tags), "Layers": layers})
    return Archive(tuple(images), False, json.dumps(written).encode())


def _manifest_of_containerd(members: _Members, entry: t.Any) -> str:
    """Digest of the manifest that containerd makes when it loads an image of an archive that has none, "" if unknown.

    Layers stand in such an archive as they are, so that their digests are those which the configuration names.
    """

    def described(kind: str, digest: str, size: int) -> dict[str, t.Any]:
        return {"mediaType": f"application/vnd.docker.{kind}", "digest": digest, "size": size}

    config = members.read(entry["Config"])
    digests = (members.json(entry["Config"]).get("rootfs") or {}).get("diff_ids") or []
    sizes = [members.size(name) for name in entry.get("Layers") or []]
    if len(digests) != len(sizes):
        return ""
    manifest = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.docker.distribution.manifest.v2+json",
        "config": described("container.image.v1+json", _digest(config), len(config)),
        "layers": [
            described("image.rootfs.diff.tar", digest, size) for digest, size in zip(digests, sizes, strict=True)
        ],
    }
    return _digest(json.dumps(manifest, separators=(",", ":")).encode())


def _read_docker(members: _Members) -> Archive:
    by_config = None
    if members.has("index.json"):
        by_config = {image.config: image.manifest for image in _read_oci(members).images}
    content = members.json("manifest.json")
    images = []
    for entry in content:
        config = _digest(members.read(entry["Config"]))
        tags = tuple(full_name(tag) for tag in entry.get("RepoTags") or [])
        manifest = _manifest_of_containerd(members, entry) if by_config is None else by_config.get(config, "")
        images.append(Image(config, manifest, tags, healthcheck=_has_healthcheck(members.json(entry["Config"]))))
    return Archive(tuple(images), True, json.dumps(content).encode())


def read_archive(path: str) -> Archive:
    """What is in an archive of "docker save", or in a tar of an OCI layout, compressed or not.

    Raises ArchiveError for anything else, OSError for a file that cannot be read.
    """
    if not path:
        raise ArchiveError("src is empty: give the path of an archive")
    try:
        with tarfile.open(path) as archive:
            members = _Members(archive)
            if members.has("manifest.json"):
                content = _read_docker(members)
            elif members.has("index.json"):
                content = _read_oci(members)
            else:
                raise ArchiveError("it has neither manifest.json (docker save) nor index.json (OCI)")
    except ArchiveError as error:
        raise ArchiveError(f"{path} is not a valid image archive: {error}") from None
    except (tarfile.TarError, EOFError, zlib.error, lzma.LZMAError) as error:
        raise ArchiveError(
            f"{path} is not a valid image archive: it cannot be read as tar, plain or compressed with gzip, bzip2 or xz"
            f" ({error})"
        ) from None
    except (KeyError, TypeError, AttributeError) as error:
        raise ArchiveError(f"{path} is not a valid image archive: its manifest is malformed ({error!r})") from None
    if not content.images:
        raise ArchiveError(f"{path} is not a valid image archive: it contains no images")
    return content


def _copy(path: str, target: str, manifest: bytes, without: tuple[str, ...] = ()) -> None:
    """Copy an archive to `target`, uncompressed, with this manifest.json and without the members named."""
    with tarfile.open(path) as archive, tarfile.open(target, "w") as written:
        for member in archive:
            member.name = member.name.lstrip("./")
            if (member.isfile() or member.issym()) and member.name not in ("manifest.json", *without):
                written.addfile(member, archive.extractfile(member) if member.isfile() else None)
        added = tarfile.TarInfo("manifest.json")
        added.size = len(manifest)
        written.addfile(added, io.BytesIO(manifest))


def write_for_docker(path: str, target: str, manifest: bytes) -> None:
    """Copy an archive of an OCI layout and add what an older docker needs to load it, at `target`, uncompressed."""
    _copy(path, target, manifest)


def write_without_oci(path: str, target: str, manifest: bytes) -> None:
    """Copy an archive in docker's form alone and without the names of its images, to `target`, uncompressed.

    podman prefers the OCI layout in an archive that has both, and ignores the health check of an OCI image. Loading
    this copy afterwards brings the check back; the image keeps its id and names.
    """
    nameless = [{**entry, "RepoTags": []} for entry in json.loads(manifest)]
    _copy(path, target, json.dumps(nameless).encode(), ("index.json", "oci-layout", "repositories"))
