# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Copies an image from one machine to another, without a registry and without the layers that the other one has.

The receiver listens at one of the ports of replicas, which only the cluster reaches, and has fleetd tell a sender.
That request names a certificate and a token that were made for this one transfer, so each side knows the other.
Over TLS, the sender writes the token and an :class:`Offer` as one line of JSON. The receiver answers with the number
of layers to leave out, and loads the archive that follows, which is that of ``docker save``, compressed. If it has the
image under another name, it answers with an empty object, and nothing follows.
"""

from __future__ import annotations

import contextlib
import fcntl
import gzip
import hashlib
import hmac
import json
import platform
import posixpath
import random
import secrets
import socket
import ssl
import subprocess
import tarfile
import tempfile
import threading
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import IO, NamedTuple

from ..client.applications import Cluster
from ..client.session import Session, local_machine_id, out
from ..common.network import MESH
from ..common.reserved_ports import REPLICA_PORTS
from ..messages.errors import CtlError, UsageError
from ..messages.image_names import is_kept_name, kept_name
from ..messages.machine_calls import DeliverImage, InspectImages
from ..messages.machine_requests import Image, ImageDelivery, ImageFetch, MachineRequest
from ..runtime.certificate import build_self_signing_command
from . import images
from .programs import mesh_address, output
from .transfer_ports import STATE, next_replica_port

SPOOL = "/var/tmp"  # on the disk: /tmp may be in memory
CONNECT_SECONDS = 10
SOURCES_TRIED = 3
_LINE_MAX = 65536
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
# podman prefers these files of an archive to manifest.json, and then loses the image's health check
_OCI_INDEX = ("index.json", "oci-layout")


class LoadError(CtlError):
    """The engine has refused an archive that lacked layers; it may take the whole one."""


class Offer(NamedTuple):
    """What a sender says of its image: the digests of its layers, the lowest first, and two fields of ``Image``."""

    layers: list[str]
    content: str
    architecture: str


class Receiver(NamedTuple):
    """The socket at which an image is awaited, and what a sender has to be told."""

    listener: socket.socket
    context: ssl.SSLContext
    delivery: ImageDelivery


def _keep_alive(connection: socket.socket) -> None:
    """Wait without a limit, as ``docker save`` may take minutes, but notice within 30 s that the peer is gone."""
    connection.settimeout(None)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in ((socket.TCP_KEEPIDLE, 10), (socket.TCP_KEEPINTVL, 5), (socket.TCP_KEEPCNT, 4)):
        connection.setsockopt(socket.IPPROTO_TCP, option, value)


# the sender


def write_archive(saved: tarfile.TarFile, target: IO[bytes], skipped: int, with_oci: bool) -> None:
    """Write an archive of ``docker save`` with empty files in place of its lowest ``skipped`` layers."""

    def stored_as(name: str) -> str:
        member = saved.getmember(name)  # a layer that is there twice is a link the second time
        return posixpath.normpath(posixpath.join(posixpath.dirname(name), member.linkname)) if member.issym() else name

    manifest = saved.extractfile("manifest.json")
    assert manifest is not None
    layers = [stored_as(name) for name in json.load(manifest)[0]["Layers"]]
    emptied = {*layers[:skipped]} - {*layers[skipped:]}
    with tarfile.open(fileobj=target, mode="w|") as archive:
        for member in saved:
            if member.name in emptied:
                archive.addfile(tarfile.TarInfo(member.name))
            elif with_oci or member.name not in _OCI_INDEX:
                archive.addfile(member, saved.extractfile(member) if member.isfile() else None)


def _connect(delivery: ImageDelivery) -> ssl.SSLSocket:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # the fingerprint is compared below; to verify the certificate too would need clocks that agree to the second
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        connection = context.wrap_socket(socket.create_connection((delivery.address, delivery.port), CONNECT_SECONDS))
    except OSError as error:
        hint = f"see 'flotilla network', and allow the TCP ports {REPLICA_PORTS[0]} to {REPLICA_PORTS[1]} on {MESH}"
        raise CtlError(f"cannot connect to {delivery.address}, port {delivery.port} ({error}): {hint}") from None
    if hashlib.sha256(connection.getpeercert(binary_form=True) or b"").hexdigest() != delivery.fingerprint:
        connection.close()
        raise CtlError(f"what answers at {delivery.address}, port {delivery.port}, is not the machine that has asked")
    return connection


def _send_archive(name: str, stream: IO[bytes], skipped: int, with_oci: bool) -> None:
    # manifest.json, which says which file is which layer, comes last
    with tempfile.TemporaryFile(dir=SPOOL) as spool:
        done = subprocess.run(
            ["docker", "save", "--", name], stdout=spool, stderr=subprocess.PIPE, text=True, check=False
        )
        if done.returncode:
            raise CtlError(f"cannot save {name} in {SPOOL}: {done.stderr.strip()}")
        spool.seek(0)
        with tarfile.open(fileobj=spool) as saved, gzip.open(stream, "wb", compresslevel=1) as packed:
            write_archive(saved, packed, skipped, with_oci)  # type: ignore[arg-type]
    stream.flush()


def deliver(delivery: ImageDelivery) -> None:
    """Send an image to the machine that waits for it. Raises CtlError."""
    images.keep(delivery.name)  # an archive carries tags, and no digests
    known = images.inspect(name := kept_name(delivery.name))
    image = Image.from_inspection(known)
    offer = Offer(list(known["RootFS"].get("Layers") or ()), image.content, image.architecture)
    try:
        with _connect(delivery) as connection, connection.makefile("rwb") as stream:
            _keep_alive(connection)
            stream.write(json.dumps({"token": delivery.token, "offer": offer}).encode() + b"\n")
            stream.flush()
            if wanted := json.loads(stream.readline(_LINE_MAX)):
                _send_archive(name, stream, wanted["skipped"], wanted["with_oci"])  # type: ignore[arg-type]
            connection.shutdown(socket.SHUT_WR)
            # to close with unread data would reset the connection, and lose the end of the archive
            while connection.recv(4096):
                pass
    except (OSError, ValueError) as error:
        raise CtlError(f"cannot send {delivery.name} to {delivery.address}: {error}") from None


# the receiver


@contextlib.contextmanager
def listening(name: str, address: str) -> Iterator[Receiver]:
    """Listen for an image, under a new certificate. ``address`` is that of this machine. Raises CtlError, OSError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    with tempfile.TemporaryDirectory() as folder:
        key, certificate = Path(folder, "key"), Path(folder, "certificate")
        output(*build_self_signing_command(key, certificate))
        context.load_cert_chain(certificate, key)
        fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(certificate.read_text())).hexdigest()
    delivery = ImageDelivery(name, address, next_replica_port(), fingerprint, secrets.token_hex(16))
    # not at the address itself, which behind NAT is none of the machine's own
    with socket.create_server(("", delivery.port), family=socket.AF_INET6 if ":" in address else socket.AF_INET) as one:
        yield Receiver(one, context, delivery)


def _accept(receiver: Receiver) -> tuple[ssl.SSLSocket, Offer]:
    """Return the sender's connection and its offer. Raises OSError once the listener is shut down."""
    while True:
        plain, _peer = receiver.listener.accept()
        plain.settimeout(CONNECT_SECONDS)
        # whoever else connects is dropped
        with contextlib.ExitStack() as stack, contextlib.suppress(OSError, ValueError, KeyError, TypeError):
            connection = stack.enter_context(receiver.context.wrap_socket(plain, server_side=True))
            with connection.makefile("rb") as stream:
                said = json.loads(stream.readline(_LINE_MAX))
            if hmac.compare_digest(said["token"], receiver.delivery.token):
                offer = Offer(*said["offer"])
                stack.pop_all()
                return connection, offer


def _locate_counter(name: str) -> Path:
    """Return the sparse file whose size is the number of an image's bytes that have arrived."""
    return Path(STATE, f"image-fetch-{hashlib.sha256(name.encode()).hexdigest()[:16]}")


def measure_fetch(name: str) -> int:
    """Return how many bytes of an image another process has given to the engine; 0 if none is fetching it."""
    try:
        return _locate_counter(name).stat().st_size
    except FileNotFoundError:
        return 0


def _load(connection: ssl.SSLSocket, name: str) -> tuple[int, str]:
    """Have the engine load what comes; returns the number of bytes, and the engine's error or ""."""
    # podman 4.3.1 loads no compressed archive (findings/podman-load-gzip.sh)
    received, unpacker = 0, zlib.decompressobj(wbits=zlib.MAX_WBITS | 16)
    loaded, path = 0, _locate_counter(name)
    with tempfile.TemporaryFile() as said, path.open("wb") as counter, contextlib.ExitStack() as cleanup:
        cleanup.callback(path.unlink)
        with subprocess.Popen(["docker", "load"], stdin=subprocess.PIPE, stdout=said, stderr=said) as engine:
            assert engine.stdin is not None
            # an engine that stops reading says why
            with contextlib.suppress(BrokenPipeError), engine.stdin:
                while data := connection.recv(1 << 16):
                    received += len(data)
                    loaded += engine.stdin.write(unpacker.decompress(data))
                    counter.truncate(loaded)
        said.seek(0)
        error = " ".join(said.read().decode(errors="replace").split())[-500:] or "docker load has failed"
    return received, error if engine.returncode else ""


def receive(receiver: Receiver, whole: bool) -> int:
    """Load the image that a sender brings, and return the number of bytes received. Raises CtlError, OSError.

    :param whole: whether to ask for the layers that this machine has, too
    """
    (connection, offer), name = _accept(receiver), receiver.delivery.name
    with connection:
        _keep_alive(connection)
        # a digest may stand for one image for each architecture
        if "@" in name and _ARCHITECTURES.get(platform.machine(), offer.architecture) != offer.architecture:
            raise CtlError(f"it has the image for another architecture, {offer.architecture}")
        if same := images.find_by_content(offer.content):
            images.tag(same, kept_name(name))
            connection.sendall(b"{}\n")
            return 0
        skipped = 0 if whole else images.shared_layers(offer.layers)
        is_podman = "podman" in output("docker", "--version")
        connection.sendall(json.dumps({"skipped": skipped, "with_oci": not is_podman}).encode() + b"\n")
        received, error = _load(connection, name)
    if error:
        raise (LoadError if skipped else CtlError)(error)
    return received


def _fetch_from(session: Session, name: str, source: str, whole: bool) -> int:
    errors: list[str] = []

    def request_delivery(receiver: Receiver) -> None:
        try:
            with contextlib.closing(Session(session.options)) as own:
                reports = Cluster(own).ask(MachineRequest.of(DeliverImage(receiver.delivery), machines=[source]))
            errors.extend(text for one in reports for text in (*one.errors, one.unreachable) if text)
        except CtlError as error:
            errors.append(str(error))
        # this ends the wait for a sender that has failed; after a delivery the listener may be closed already
        with contextlib.suppress(OSError):
            receiver.listener.shutdown(socket.SHUT_RDWR)

    asking = None
    try:
        with listening(name, mesh_address() or session.machine(local_machine_id()).primary_ip) as receiver:
            (asking := threading.Thread(target=request_delivery, args=(receiver,), daemon=True)).start()
            return receive(receiver, whole)
    except LoadError:
        raise
    except (OSError, CtlError) as error:
        if asking:  # a sender that has failed halfway knows better why
            asking.join(CONNECT_SECONDS)
        own = [str(error)] if isinstance(error, CtlError) or not errors else []
        raise CtlError("; ".join([*own, *errors])) from None


@contextlib.contextmanager
def _taking_turns() -> Iterator[None]:
    """Hold the lock of this machine's fetches. Each then finds the layers and images that those before have brought.

    A deployment, the leader and starting replicas may all ask at once, also for images that share their layers.
    """
    Path(STATE).mkdir(mode=0o755, exist_ok=True)
    with Path(STATE, "image-fetch").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _fetch_and_name(session: Session, name: str, source: str) -> int:
    try:
        received = _fetch_from(session, name, source, whole=False)
    except LoadError:
        received = _fetch_from(session, name, source, whole=True)
    kept = kept_name(name)
    # podman saves a name without a registry with this one
    if not (found := images.images([kept]) or images.images([f"localhost/{kept}"])):
        raise CtlError(f"the engine has loaded the archive, and has no image {kept}")
    ((loaded_as, image),) = found.items()
    images.tag(image, kept)
    if loaded_as != kept:  # an image stays on the disk as long as it has any name
        images.note(loaded_as)
    return received


def fetch(session: Session, wanted: ImageFetch) -> int:
    """Copy an image from another machine unless it is here; returns the number of bytes received. Raises CtlError."""
    if images.keep(wanted.name):
        return 0
    errors = []
    with _taking_turns() if wanted.sources else contextlib.nullcontext():
        if wanted.sources and images.keep(wanted.name):
            return 0
        for source in random.sample(wanted.sources, min(len(wanted.sources), SOURCES_TRIED)):
            try:
                return _fetch_and_name(session, wanted.name, source)
            except CtlError as error:
                errors.append(f"{session.host(source) or source[:8]}: {error}")
    raise CtlError(f"cannot get the image {wanted.name} ({'; '.join(errors) or 'no machine that answers has it'})")


def _fetch_from_any(session: Session, name: str) -> int:
    if images.keep(name):  # which needs no cluster
        return 0
    reports = Cluster(session).ask(MachineRequest.of(InspectImages(tuple(sorted({name, kept_name(name)})))))
    return fetch(session, ImageFetch(name, tuple(report.machine for report in reports if report.get(InspectImages))))


def provide(session: Session, name: str) -> int:
    """Get an image from another machine, or else from its registry; returns the bytes copied. Raises CtlError."""
    try:
        return _fetch_from_any(session, name)
    except CtlError as error:
        if errors := [str(error)] if is_kept_name(name) else list(images.pull(name)):
            raise CtlError("; ".join(dict.fromkeys([str(error), *errors]))) from None
    images.keep(name)
    return 0


def fetch_image(session: Session, arguments: list[str]) -> int:
    """``node fetch-image NAME``: copy an image from any machine that has it, and print its name on this one."""
    if len(arguments) != 1:
        raise UsageError("give the name of one image")
    _fetch_from_any(session, arguments[0])
    out(kept_name(arguments[0]))
    return 0
