# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which names of services, containers, volumes and networks are an application's own.

Such a name begins with the application's. ``shop_db_data`` begins with those of ``shop`` and of ``shop_db``: it belongs
to the one that has it, or else to the one with the longer name.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from functools import cached_property

from ...common.unit.name import expand
from ...messages.releases import ClusterState, StoredUnit
from ...messages.service_names import service_name

#: The cluster makes groups of files and clones with these endings for the application whose name is before them.
RESERVED_ENDINGS = ("-tls", "-verify")
#: Nothing in it is replaced on a machine, as specifiers and the placeholders of secrets are.
PLAIN = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*")


def _begin_service(application: str) -> str:
    """Return the beginning that all services of an application have, also those whose names are shortened."""
    return service_name(application, "\0" * 64)[:-7].rstrip("\0")


def _list_volumes(units: Iterable[StoredUnit]) -> set[str]:
    return {expand(name, one.name) for one in units for name in (*one.claims.volumes, *one.claims.read_volumes)}


class Names:
    """The names of the application of a state. ``found`` are others' volumes that machines have, if asked."""

    def __init__(self, state: ClusterState, found: Collection[str] = ()) -> None:
        self.application, self._state, self._found = state.application.name, state, found
        known = {
            *state.networks,
            *(one.application for one in state.units),
            *(one.application for one in state.volumes),
        }
        self._others = known - {self.application, ""}

    def _list_rivals(self, name: str) -> Iterator[str]:
        """Yield the other applications with whose names that of a service or container begins."""
        return (other for other in self._others if name.lower().startswith(_begin_service(other)))

    def owns_service(self, name: str) -> bool:
        """Return whether a service, a proxy or a unit may have this name, which may also be a pattern."""
        if any(one.service == name for one in self._state.own_units):
            return True
        is_longest = all(len(other) < len(self.application) for other in self._list_rivals(name))
        return name.startswith(_begin_service(self.application)) and is_longest

    def is_of_others(self, name: str) -> bool:
        """Return whether a name is, or could be, that of another application's service or container."""
        theirs = {one.service for one in self._state.other_units if one.service}
        if re.sub(r"(-[0-9]+)?(\.new|\.old-.*)?$", "", name.lower()) in theirs:
            return True
        return not self.owns_service(name) and any(self._list_rivals(name))

    def _has_longest_prefix(self, name: str) -> bool:
        rivals = (other for other in self._others if name.startswith(f"{other}_"))
        return name.startswith(f"{self.application}_") and all(len(one) < len(self.application) for one in rivals)

    @cached_property
    def _mounted(self) -> tuple[set[str], set[str]]:
        """The volumes that its own units mount, and those that others do."""
        return _list_volumes(self._state.own_units), _list_volumes(self._state.other_units)

    def owns_volume(self, name: str) -> bool:
        """Return whether a volume is the application's, or is to be made for it."""
        if not PLAIN.fullmatch(name):
            return False
        if owners := {one.application for one in self._state.volumes if one.name == name}:
            return owners == {self.application}
        own, others = self._mounted
        if name in own:
            return name.startswith(f"{self.application}_")
        return self._has_longest_prefix(name) and name not in others and name not in self._found

    def list_members(self, network: str) -> set[str]:
        """Return the other applications that have a service in a network."""
        others = self._state.other_networks.items()
        return {name for name, one in others if any(network in service.networks for service in one.services)}

    def owns_network(self, name: str) -> bool:
        """Return whether a network is the application's. An administrator may have let others join it."""
        if any(name.startswith(f"{other}_") for other in self.list_members(name)):
            # an application that has joined it without a grant cannot be told from its owner
            has_joined = any(name in one.networks for one in self._state.own_network.services)
            return has_joined and self._has_longest_prefix(name)
        return self._has_longest_prefix(name)
