# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Takes an application over from docker compose on one of the machines, with its data.

The containers of docker compose are stopped and renamed, and removed only once the release is up.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from typing import Any

from ..client.applications import Cluster
from ..messages.errors import CtlError, UnreachableError
from ..messages.machine_calls import RestoreContainers, StopContainers
from ..messages.machine_requests import Call, MachineRequest
from ..messages.takeover import Takeover
from ..messages.volume_calls import CopyVolumes
from .errors import RefusedError


def _ask(cluster: Cluster, takeover: Takeover, *calls: Call[Any]) -> str:
    """Return why the machine has not done it, or ""."""
    reports = cluster.ask(MachineRequest(calls, (takeover.machine,)))
    return reports[0].failure if reports else "it is not present"


@contextlib.contextmanager
def taking_over(cluster: Cluster, takeover: Takeover) -> Iterator[None]:
    """Stop and copy, and run the block that submits the release; if that is refused, bring the containers back.

    Raises CtlError. When it is not known whether the release is stored, they stay stopped: it may use their volumes.
    """
    token = os.urandom(8).hex()
    copy = CopyVolumes({name: source for source, name in takeover.copies}, token=token)
    try:
        if why := _ask(cluster, takeover, StopContainers(takeover.containers), copy):
            raise CtlError(f"{takeover.host}: {why}")
    except (CtlError, KeyboardInterrupt) as error:
        raise CtlError(f"{str(error) or 'Interrupted.'}\n{_bring_back(cluster, takeover)}") from None
    try:
        yield
    except RefusedError as error:
        raise CtlError(f"{error}\n{_bring_back(cluster, takeover)}") from None
    except UnreachableError as error:
        raise UnreachableError(f"{error}\ndocker compose's containers on {takeover.host} may be stopped.") from None
    except (CtlError, KeyboardInterrupt) as error:
        hint = "run the same command again; 'flotilla history' tells whether the cluster has the release"
        stay = f"docker compose's containers on {takeover.host} stay stopped, as NAME.replaced: {hint}"
        raise CtlError(f"{str(error) or 'Interrupted.'}\n{stay}") from None


def _bring_back(cluster: Cluster, takeover: Takeover) -> str:
    """Return what has become of docker compose's containers after a failure."""
    try:
        for _source, name in takeover.copies:
            cluster.remove_volume(takeover.machine, name)
        why = _ask(cluster, takeover, RestoreContainers(takeover.containers, tuple(takeover.running)))
    except CtlError as second:
        why = str(second)
    return takeover.describe_return(why)
