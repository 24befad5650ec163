# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The supervisor answers what a deployment asks of each machine, and refuses where only the program node can."""

from unittest.mock import AsyncMock

import pytest
from aiohttp import web

from flotilla.messages.machine_calls import FetchImages, InspectImages, ListResources, ProbeFirewall, Resources
from flotilla.messages.machine_requests import Image, ImageFetch, MachineRequest
from flotilla.supervisor import diagnosis, engine

KNOWN = {"Id": "sha256:1f", "RepoDigests": ["r.example:5000/a/b@sha256:2e"], "Config": {"ExposedPorts": {"80/tcp": {}}}}


@pytest.fixture
async def inspect(tmp_path_factory, monkeypatch):
    monkeypatch.setattr(engine, "SOCKET", str(tmp_path_factory.mktemp("run") / "sock"))
    monkeypatch.setattr(engine, "is_podman", lambda: False)
    statuses = {"/_ping": 200, "/images/r.example:5000/a/b@sha256:2e/json": 200, "/images/Bad/json": 400}

    async def answer(request):
        return web.json_response(KNOWN, status=statuses.get(request.path, 404))

    async def ask(*names):
        return (await diagnosis.answer(MachineRequest.of(InspectImages(names)), None, (), client)).get(InspectImages)

    runner, client = web.ServerRunner(web.Server(answer)), engine.Engine()
    await runner.setup()
    await web.UnixSite(runner, engine.SOCKET).start()
    yield ask
    await client.close()
    await runner.cleanup()


async def test_only_missing_images_are_left_out(inspect):
    (name,) = KNOWN["RepoDigests"]
    assert await inspect("missing:1", name) == {name: Image.from_inspection(KNOWN)}
    with pytest.raises(engine.RefusalError):
        await inspect(name, "Bad")


@pytest.mark.parametrize("name", ["../containers/web", "a/../../info", "a//b", "a?b", ""])
async def test_a_name_leads_to_no_other_path(inspect, name):
    with pytest.raises(OSError, match="cannot be part of a path"):
        await inspect(name)


async def test_podman_is_left_to_its_command(inspect, monkeypatch):
    monkeypatch.setattr(engine, "is_podman", lambda: True)
    with pytest.raises(OSError, match="podman"):
        await inspect("a")


async def test_images_are_kept_without_a_process_only_if_all_have_their_tags():
    images = {"a:flotilla-2e": Image("sha256:1f"), "b@sha256:3d": Image("sha256:4c")}
    client = AsyncMock(inspect_images=AsyncMock(return_value=images))

    async def keep(*names):
        request = MachineRequest.of(FetchImages(tuple(map(ImageFetch, names))), InspectImages(tuple(images)))
        return await diagnosis.answer(request, None, (), client)

    assert (await keep("a@sha256:2e")).results == {FetchImages.name: 0, InspectImages.name: images}
    with pytest.raises(ValueError, match="does not answer"):
        await keep("a@sha256:2e", "b@sha256:3d")


async def test_a_preflight_needs_a_process_only_for_folders_or_a_firewall(monkeypatch):
    async def ask(*calls):
        return (await diagnosis.answer(MachineRequest.of(*calls), None, (), None)).results

    monkeypatch.setattr(diagnosis, "list_resources", AsyncMock(return_value=(found := Resources(volumes=("a",)))))
    monkeypatch.setattr(diagnosis.kernel, "has_foreign_firewall", has_firewall := AsyncMock(return_value=False))
    assert await ask(ListResources(), ProbeFirewall("a")) == {ListResources.name: found, ProbeFirewall.name: False}
    with pytest.raises(ValueError, match="does not answer"):
        await ask(ListResources(("/srv",)), ProbeFirewall("a"))
    has_firewall.return_value = True
    assert await ask(ListResources()) == {ListResources.name: found}
    for calls in ([ListResources(), ProbeFirewall("a")], [ListResources(("/srv",))]):
        with pytest.raises(ValueError, match="does not answer"):
            await ask(*calls)
