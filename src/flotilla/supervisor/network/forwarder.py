# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps the kernel's forwarding of published ports in line with the routes that this machine serves."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from ...common.network import MachinePort, Route
from . import connections, port_links, port_rules
from .kernel import Loader
from .view import View


class Forwarder:
    """Its rules are loaded apart from the network's, so that names work on a kernel that cannot forward ports."""

    def __init__(self) -> None:
        self._loader = Loader()
        self._links: object = None
        """What the interfaces were last set to."""
        self._routes: Sequence[Route] = ()

    def forget(self) -> None:
        """Have the next :meth:`apply` set everything, changed or not."""
        self._loader.forget()
        self._links = None

    async def apply(
        self, view: View, served: Iterable[Route], published: Mapping[str, Sequence[MachinePort]], mtu: int
    ) -> None:
        """Forward those of the served routes that are the kernel's. Raises OSError.

        :param published: the ports that the engine has published, by the addresses of their containers
        :param mtu: of the narrowest tunnel
        """
        if not (own := view.peers.get(view.machine)):
            return
        others = [peer for machine, peer in sorted(view.peers.items()) if machine != view.machine]
        if (own, others) != self._links:
            self._links = own, others  # before the call, so that damage during it is not forgotten
            try:
                await port_links.apply(view.settings, own, others)
            except BaseException:
                self._links = None
                raise
        routes = [route for route in served if route.is_forwarded]
        await self._loader.load([port_rules.build_table(view, routes, published, mtu)])
        before, self._routes = self._routes, routes
        await connections.end_untranslated(one for one in routes if one.mode == "udp" and one not in before)
        await connections.end_unadmitted([one for one in before if one not in routes], view)
