# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The supervisor names a version of docker's API: without one, docker 29 refuses every container's MacAddress."""

from aiohttp import web

from flotilla.supervisor import engine


async def test_the_version_is_the_newest_of_both_also_after_an_upgrade(tmp_path_factory, monkeypatch):
    monkeypatch.setattr(engine, "SOCKET", str(tmp_path_factory.mktemp("run") / "sock"))
    monkeypatch.setattr(engine, "is_podman", lambda: False)
    headers, paths = {"Api-Version": "1.41"}, []

    async def answer(request):
        paths.append(request.path)
        return web.Response(headers=headers, text='{"Id": "c1"}' if request.method == "POST" else "")

    runner, client = web.ServerRunner(web.Server(answer)), engine.Engine()
    await runner.setup()
    await web.UnixSite(runner, engine.SOCKET).start()
    try:
        await client.start(await client.create("web", {}, None))
        headers["Api-Version"] = "1.53"
        assert [event async for event in client.events()] == [None]
        await client.create("web", {}, None)
    finally:
        await client.close()
        await runner.cleanup()
    assert paths == [
        *("/_ping", "/v1.41/containers/create", "/v1.41/containers/c1/start"),
        *("/_ping", "/v1.51/events", "/v1.51/containers/create"),
    ]
