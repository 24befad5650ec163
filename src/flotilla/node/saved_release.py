# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Saves an application's release and secrets as a part of its backup, and reads those secrets again.

The part is a tar archive, which exists only in memory and in the repository. The machine reads its contents from etcd,
and answers with secrets under the cluster's key, as calls and their results pass through etcd. That takes
fleetd's libraries, so fleetd runs these two calls on its own Python.
"""

from __future__ import annotations

import asyncio
import io
import json
import os
import tarfile
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path
from urllib.parse import quote

from .. import etcd as e
from ..common import codec
from ..common.config import load
from ..common.unit.records import FILES
from ..messages.data_calls import ReadSecrets, SaveRelease
from ..messages.errors import CtlError
from ..messages.releases import Release
from ..plan.render.files import user_of_template
from ..plan.saved_secrets import collect
from ..plan.secrets import Secrets
from ..spec.deployment import Deployment
from ..spec.project_files import FILE, unpack
from ..spec.service import Service
from ..store.files import Cipher, File, FileError, FileStore, name_secrets_file, references
from ..store.keys import Keys
from ..store.machine_client import connect
from ..store.model import RecordError, decode_record
from .etcdctl import SETTINGS
from .restic import DUMP_FILE, Repository

SECRETS = "secrets.json"
#: Not /run, which is small, and which units need.
_MEMORY = "/dev/shm"


def _encode(record: object) -> bytes:
    return json.dumps(codec.encode(record), indent=1).encode()


async def _read_secrets(store: FileStore, application: str, release: Release) -> bytes:
    kv = await store.etcd.get(store.keys.file(name := name_secrets_file(application)))
    known = codec.decode(Secrets, json.loads(store.cipher.open(name, kv.value).content)) if kv else Secrets()
    files = await store.read(filter(user_of_template, release.files))
    templates = {user_of_template(file.name): codec.decode(Deployment, json.loads(file.content)) for file in files}
    return _encode(collect(known, release, templates))


async def _read_service(store: FileStore, service: Service, own: set[str]) -> AsyncIterator[tuple[str, bytes]]:
    """Yield the project's files of a service, and then its variables and other files, as far as they are ``own``."""
    pieces: set[str] = set()
    for tree in service.project_files:
        names = [path.removeprefix(f"{FILES}/") for path in tree.parts]
        pieces.update(names)
        if names and own.issuperset(names):
            listing, contents = unpack(b"".join([(await store.read([name]))[0].content for name in names]))
            for path in (path for path, stat in listing.items() if stat.kind == FILE):
                yield f"project/{quote(tree.source, safe='')}/{path}", bytes(contents[path])
    for file in await store.read(own.intersection(references(json.dumps(codec.encode(service)))) - pieces):
        yield file.name.partition("/")[2].partition("@")[0], file.content


async def read_members(store: FileStore, application: str, number: int) -> AsyncIterator[tuple[str, bytes]]:
    """Yield the path and the content of each file of a release's archive.

    It has only what the application's own containers can get, and no file of a proxy or of the repository.
    """
    if (kv := await store.etcd.get(store.keys.release(application, number))) is None:
        raise CtlError(f"release {number} is no longer kept: back it up again")
    release = decode_record(Release, kv.key, kv.value)
    yield SECRETS, await _read_secrets(store, application, release)
    yield "description.json", release.description.encode()
    own = {name for name in release.files if name.startswith(f"{application}/")}
    for service in (Deployment.from_json(release.description) or Deployment(application)).services:
        async for path, content in _read_service(store, service, own):
            yield f"services/{service.name}/{path}", content


def _open_store() -> FileStore:
    config = load(Path(SETTINGS))[0]
    return FileStore(connect(config), Keys(config.etcd_key_prefix), Cipher())


async def _write_archive(archive: tarfile.TarFile, call: SaveRelease) -> None:
    store = _open_store()
    try:
        async for path, content in read_members(store, call.application, call.number):
            member = tarfile.TarInfo(path)
            member.size, member.mode = len(content), 0o600
            archive.addfile(member, io.BytesIO(content))
    except (e.EtcdError, FileError, RecordError) as error:
        raise CtlError(str(error)) from None
    finally:
        await store.etcd.close()


def save_release(repository: Repository, call: SaveRelease) -> str:
    """Save the archive of a release, and return the id of its snapshot. Raises CtlError."""
    with tempfile.TemporaryFile(dir=_MEMORY) as memory:
        with tarfile.open(fileobj=memory, mode="w") as archive:
            asyncio.run(_write_archive(archive, call))
        memory.flush()
        os.lseek(memory.fileno(), 0, os.SEEK_SET)
        return repository.save_dump(memory.fileno(), call.token)


def read_secrets(repository: Repository, call: ReadSecrets) -> str:
    """Return the secrets in the archive of a release, encrypted as a file of the cluster. Raises CtlError."""
    with tempfile.TemporaryFile(buffering=0, dir=_MEMORY) as memory:
        repository.restic("dump", "--no-lock", "--", call.snapshot, DUMP_FILE, stdout=memory.fileno())
        memory.seek(0)
        try:
            with tarfile.open(fileobj=memory, mode="r:") as archive:
                member = archive.extractfile(SECRETS)
                return Cipher().seal(File(call.file_name, member.read() if member else b""))
        except (tarfile.TarError, KeyError, FileError) as error:
            raise CtlError(f"the snapshot {call.snapshot} gives no {SECRETS}: {error}") from None
