# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Headless Chromium by its DevTools protocol: as much as the tests of one page need."""

import asyncio
import base64
import itertools
import json
import os
import re
import shutil
import signal
import tempfile
import time
from pathlib import Path
from typing import Any

import aiohttp
from support.wait import wait, wait_async

PROGRAM = shutil.which("chromium-headless-shell") or shutil.which("chromium") or ""
_KEYS = {"Enter": "\r"}
_BEYOND_EDGE = """[...document.querySelectorAll("body *")]
  .filter((one) => one.checkVisibility() && one.getBoundingClientRect().right > %d + 1).map((one) => one.textContent)"""


def _find(text: str, within: str) -> str:
    among = f"[...document.querySelectorAll({json.dumps(f'{within} :is(a, button)')})]"
    return f"{among}.find((one) => one.checkVisibility() && one.textContent.trim() === {json.dumps(text)})"


class Browser:
    """``async with Browser() as page``: one browser with one tab. ``errors`` are those of the page's console."""

    def __init__(self, width: int = 1280, height: int = 800, dark: bool = False) -> None:
        self.size = (width, height)
        self.dark = dark
        self.errors: list[str] = []
        self.questions: list[str] = []
        """What dialogs have asked; the answer is yes."""
        self._numbers = itertools.count(1)
        self._answers: dict[int, asyncio.Future[dict[str, Any]]] = {}

    async def __aenter__(self) -> Browser:
        assert PROGRAM, "Chromium is missing: make test-page installs it"
        self._folder = tempfile.mkdtemp(prefix="flotilla-chromium-")
        self._process = await asyncio.create_subprocess_exec(
            *(PROGRAM, "--headless", "--no-sandbox", "--remote-debugging-port=0", "--hide-scrollbars"),
            *(f"--user-data-dir={self._folder}", "--disable-dev-shm-usage", "about:blank"),
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.DEVNULL,
            start_new_session=True,  # the program may be a script that starts the browser
            env={**os.environ, "XDG_CONFIG_HOME": str(Path(__file__).parent)},  # with fontconfig's folder
        )
        port = await asyncio.to_thread(self._port)
        self._session = aiohttp.ClientSession()
        async with self._session.get(f"http://127.0.0.1:{port}/json/list") as response:
            tab = next(tab for tab in await response.json() if tab["type"] == "page")
        self._socket = await self._session.ws_connect(tab["webSocketDebuggerUrl"], max_msg_size=0)
        self._reader = asyncio.create_task(self._read())
        for domain in ("Page", "Runtime", "Log"):
            await self.call(f"{domain}.enable")
        await self.resize(*self.size)
        await self.set_dark(self.dark)
        return self

    def _port(self) -> str:
        """Where the browser listens, which it writes into a file when it does."""
        file = Path(self._folder, "DevToolsActivePort")
        wait(f"{PROGRAM} has started", 30, lambda: "\n" in file.read_text(), 0.02)
        return file.read_text().split()[0]

    async def __aexit__(self, *_exc: object) -> None:
        self._reader.cancel()
        await asyncio.gather(self._reader, return_exceptions=True)
        await self._socket.close()
        await self._session.close()
        os.killpg(self._process.pid, signal.SIGKILL)
        await self._process.wait()
        shutil.rmtree(self._folder, ignore_errors=True)

    async def _read(self) -> None:
        async for message in self._socket:
            answer = json.loads(message.data)
            if "id" in answer:
                self._answers.pop(answer["id"]).set_result(answer)
            elif answer["method"] == "Runtime.exceptionThrown":
                details = answer["params"]["exceptionDetails"]
                self.errors.append(details.get("exception", {}).get("description") or details["text"])
            elif answer["method"] == "Log.entryAdded" and answer["params"]["entry"]["level"] == "error":
                self.errors.append(answer["params"]["entry"]["text"])
            elif answer["method"] == "Page.javascriptDialogOpening":
                self.questions.append(answer["params"]["message"])
                asyncio.ensure_future(self.call("Page.handleJavaScriptDialog", accept=True))  # noqa: RUF006

    async def call(self, method: str, **parameters: Any) -> dict[str, Any]:
        number = next(self._numbers)
        self._answers[number] = asyncio.get_running_loop().create_future()
        await self._socket.send_json({"id": number, "method": method, "params": parameters})
        answer = await self._answers[number] if number in self._answers else {}
        assert "error" not in answer, f"{method}: {answer['error']}"
        return dict(answer["result"])

    async def resize(self, width: int, height: int) -> None:
        self.size = (width, height)
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}
        await self.call("Emulation.setDeviceMetricsOverride", **metrics)

    async def set_dark(self, dark: bool) -> None:
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        await self.call("Emulation.setEmulatedMedia", features=[scheme])

    async def open(self, address: str) -> None:
        await self.call("Page.navigate", url=address)

    async def js(self, expression: str) -> Any:
        """The value of an expression in the page; a promise is waited for."""
        answer = await self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in answer, answer["exceptionDetails"]
        return answer["result"].get("value")

    async def until(self, expression: str, seconds: float = 30.0) -> float:
        """Wait until the expression is true; how long that took."""
        started = time.monotonic()
        await wait_async(expression, seconds, lambda: self.js(f"Boolean({expression})"))
        return time.monotonic() - started

    async def click(self, text: str, within: str = "body") -> None:
        """Wait for a visible button or link with this text, and give it the focus and a click."""
        found = f"({_find(text, within)})"
        await self.until(f"{found} && ({found}.focus(), {found}.click(), true)")

    async def text(self, selector: str) -> str:
        """Return what an element shows, with single spaces; "" if there is none to be seen."""
        element = f"document.querySelector({json.dumps(selector)})"
        return " ".join((await self.js(f"{element}?.checkVisibility() ? {element}.innerText : ''")).split())

    async def shows(self, selector: str, pattern: str, seconds: float = 30.0) -> str:
        """Wait until an element's text matches, and return it."""

        async def look() -> str:
            text = await self.text(selector)
            assert re.search(pattern, text), text
            return text or " "

        return await wait_async(f"{pattern!r} in {selector}", seconds, look, 0.05)

    async def list_beyond_edge(self) -> list[str]:
        """Return the texts that reach beyond the right edge of the window."""
        return list(await self.js(_BEYOND_EDGE % self.size[0]))

    async def press(self, key: str) -> None:
        text = {"text": _KEYS.get(key, key)} if len(key) == 1 or key in _KEYS else {}
        await self.call("Input.dispatchKeyEvent", type="keyDown", key=key, code=key, **text)
        await self.call("Input.dispatchKeyEvent", type="keyUp", key=key, code=key)

    async def picture(self, path: Path) -> int:
        """Write what is seen as a PNG file; its size in bytes."""
        answer = await self.call("Page.captureScreenshot", format="png")
        return await asyncio.to_thread(path.write_bytes, base64.b64decode(answer["data"]))
