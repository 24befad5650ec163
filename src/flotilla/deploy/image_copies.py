# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Has machines fetch an image from each other, and tells the user how far they are."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial

from ..client.applications import Cluster
from ..common.lazy_dataclass import dataclass
from ..messages.errors import CtlError
from ..messages.machine_calls import FetchImages, MeasureFetch
from ..messages.machine_requests import Image, ImageFetch, MachineRequest
from ..messages.releases import ClusterState, ImagePin
from .errors import RefusedError

#: How many machines fetch an image at a time, for each one that has it.
COPIES_PER_SOURCE = 3
PROGRESS_SECONDS = 5.0


@contextlib.contextmanager
def report_progress(note: Callable[[str], None], describe: Callable[[], str]) -> Iterator[None]:
    """Note what ``describe`` returns every few seconds while the block runs, from another thread."""
    done, begun = threading.Event(), time.monotonic()

    def repeat() -> None:
        while not done.wait(PROGRESS_SECONDS):
            text = describe()
            if not done.is_set():
                note(f"  after {time.monotonic() - begun:.0f} s: {text}")

    threading.Thread(target=repeat, daemon=True).start()
    try:
        yield
    finally:
        done.set()


@dataclass(frozen=True)
class Copier:
    """Copies images for a deployment that waits for them."""

    cluster: Cluster
    state: ClusterState
    note: Callable[[str], None]

    def copy(self, pin: ImagePin, holders: Mapping[str, Image], targets: Sequence[str]) -> None:
        """Have the targets fetch an image from its holders; both are ids of machines. Raises RefusedError."""
        if not targets:
            return
        size = max(image.size for image in holders.values())
        self.note(
            f"Copying {pin.reference} ({size / 1e6:.0f} MB) to {', '.join(map(self.state.machine_name, targets))}"
        )
        sources, sizes = tuple(holders), list[int]()
        while now := [one for one in targets if one not in sources][: COPIES_PER_SOURCE * len(sources)]:
            request = MachineRequest.of(FetchImages((ImageFetch(pin.pinned, sources),)), machines=now)
            with report_progress(self.note, partial(self._describe_progress, pin.pinned, now)):
                reports = self.cluster.ask(request)
            errors = [f"{one.name} did not fetch {pin.reference}: {one.failure}" for one in reports if one.failure]
            if errors:
                raise RefusedError(errors)
            sources = (*sources, *now)
            sizes += [one.get(FetchImages) for one in reports]
        machines = f"{len(sizes)} machine{'s' * (len(sizes) > 1)}"
        total = f"{sum(sizes) / 1e6:.2f} MB in all beyond what was there or on its way"
        self.note(f"Copied {pin.reference} to {machines}, {total}")

    def _describe_progress(self, image: str, machines: Sequence[str]) -> str:
        try:
            reports = self.cluster.ask_meanwhile(MachineRequest.of(MeasureFetch(image), machines=machines))
        except CtlError as error:
            return f"cannot tell how far the copy is: {error}"
        texts = [f"{one.name} has received {size / 1e6:.0f} MB" for one in reports if (size := one.get(MeasureFetch))]
        return ", ".join(texts) or "still copying"
