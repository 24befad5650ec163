# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deploys applications with the code of commit b1937c31, and prints what etcd then has for each.

``test_unchanged.py`` runs this with that commit's ``src`` and ``tests`` in PYTHONPATH: the imports are of its modules.
The standard input has the arguments of ``Sources`` for each application, and the ports and volumes of images.
"""

import asyncio
import hashlib
import json
import sys
from dataclasses import replace
from pathlib import Path

from fleet.memory_etcd import file_store
from support.planning import StillCluster, plan_sources, report

from flotilla import __version__, etcd
from flotilla.common import codec
from flotilla.common.machine_calls import InspectImages
from flotilla.common.machine_requests import Image
from flotilla.common.network import Peer
from flotilla.common.releases import DEPLOYED
from flotilla.deploy.sources import Sources
from flotilla.fleetd.cluster import model
from flotilla.fleetd.releases import history
from flotilla.fleetd.releases.admission import Admission
from flotilla.fleetd.releases.store import ReleaseStore
from flotilla.spec.request import ReleaseRequest

MACHINES = tuple(letter * 32 for letter in "abc")


class OldCluster(StillCluster):
    """Has the machines and images of ``InstantCluster``, and stores a release as the leader leaves it."""

    def __init__(self, folder, images, run):
        super().__init__(images=images)
        self.store, self._run = ReleaseStore(file_store(folder)), run
        # that commit's etcd in memory cannot compare ranges, and nobody else writes to it
        txn = self.store.etcd.txn
        self.store.etcd.txn = lambda _compares, *operations: txn([], *operations)
        self._admission = Admission(self.store, self._answer_all)
        for number, machine in enumerate(MACHINES, 1):
            name, address = f"core-{number}", f"192.0.2.{number}"
            presence = model.Machine(machine, address, version=__version__, name=name)
            peer = Peer(name, f"198.18.{number}.0/24", address, 51820)
            self._put(self.store.keys.presence(machine), model.encode_machine(presence))
            self._put(self.store.keys.peer(machine), model.encode_record(peer))

    def _put(self, key, value):
        self._run(self.store.etcd.txn([], [etcd.op_put(key, value)]))

    def _describe_image(self, name):
        content = hashlib.sha256(name.encode()).hexdigest()
        ports, volumes = self.images.get(name.partition(":")[0], ((), ()))
        return Image(f"sha256:{content}", content=content, ports=tuple(ports), volumes=tuple(volumes))

    def _answer(self, machine, request):
        call = request.find(InspectImages)
        return report(machine, images={name: self._describe_image(name) for name in call.images} if call else {})

    async def _answer_all(self, request):
        return self.ask(request)

    def state(self, application):
        return self._run(self.store.state(application))

    def read(self, application, request):
        return self.state(application), self.ask(request)

    def ask(self, *requests):
        return [self._answer(machine, request) for request in requests for machine in request.machines or MACHINES]

    def plan(self, application, request, kind):
        return self._run(self._admission.plan(application, _receive(request)))

    def submit(self, application, request):
        stored, keys = self._run(self._admission.release(application, _receive(request))), self.store.keys
        release = self._run(self.store.release(application, 1))
        for unit in release.units:
            wanted = model.Unit(unit.name, unit.options, unit.state, claims=unit.claims)
            self._put(keys.unit(unit.name), model.encode_unit(wanted))
        self._put(keys.network(application), model.encode_record(release.network))
        return self._run(self.store.write(history.with_status(stored, replace(stored.latest, state=DEPLOYED))))

    def list_records(self):
        """Return the values of all keys but those of the machines, which site.yml has upgraded."""
        kvs = self._run(self.store.etcd.prefix(self.store.keys.prefix)).kvs
        return {kv.key: kv.value.decode() for kv in kvs if self.store.keys.split(kv.key)[0] != "presence"}


def _receive(request):
    return codec.decode(ReleaseRequest, json.loads(json.dumps(request)))


def main():
    given, stored = json.load(sys.stdin), {}
    with asyncio.Runner() as runner:
        for name, arguments in given["sources"].items():
            cluster = OldCluster(Path.cwd(), given["images"], runner.run)
            errors = plan_sources(Sources(**arguments), cluster).errors
            assert not errors, (name, errors)
            stored[name] = cluster.list_records()
    json.dump(stored, sys.stdout)


if __name__ == "__main__":
    main()
