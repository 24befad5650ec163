# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A year in which nobody touches a cluster, in minutes: certificates live for seconds, all else is as site.yml has it.

Part of make test-etcd, as root: three members of etcd, and a machine that has to ask them. More years, with clocks that
run fast, are in tests/soak.
"""

import json
import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.lab import Lab, unchanged, words
from support.shared import shared
from support.wait import wait

HOSTS = ["dr-01", "dr-02", "dr-03", "dr-04"]
PASSWORD = "a password of the shop"
LIFE = 20.0  # seconds
LIVES = 365 / 90  # a year, of certificates that are valid for 90 days
UNIT = "[Service]\nExecStart=/bin/sleep infinity\n\n[X-Fleet]\nGlobal=true\n"
INVOCATIONS = "systemctl show --property InvocationID --value etcd.service docker.service fleet.service wait.service"
# what role pki has written stays, but for how long a certificate lives
HURRY = f"""
sed -i 's/"days": .*/"days": {LIFE / 86400:.9f},/' /etc/flotilla/renewal.json
mkdir -p /etc/systemd/system/flotilla-certificates.timer.d
cat >/etc/systemd/system/flotilla-certificates.timer.d/fast.conf <<'END'
[Timer]
OnActiveSec=
OnUnitInactiveSec=
OnActiveSec=1s
OnUnitInactiveSec=1s
RandomizedDelaySec=0
AccuracySec=10ms
END
systemctl daemon-reload
systemctl restart flotilla-certificates.timer
"""
# a new connection for each request, as only those look at certificates
ASK = """
cat >/root/ask.py <<'END'
import http.client, ssl, time
pki = "/etc/flotilla/pki/etcd-client"
while True:
    try:
        context = ssl.create_default_context(cafile=pki + "-ca.crt")
        context.load_cert_chain(pki + ".crt", pki + ".key")
        client = http.client.HTTPSConnection("%s", 2379, timeout=10, context=context)
        client.request("GET", "/health")
        print(client.getresponse().read().decode(), flush=True)
        client.close()
    except Exception as error:
        print("failed:", error, flush=True)
    time.sleep(0.2)
END
systemd-run --quiet --unit ask --property StandardOutput=append:/root/answers python3 /root/ask.py
"""


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with Lab(folder, "renewal", "dr-", len(HOSTS), packages="installed") as made:
        made.inventory = made.of_members(*HOSTS[:3])
        made.play("site.yml")
        made.on(HOSTS[0], f"cat >wait.service <<'END'\n{UNIT}END\nfleetctl start --block-attempts 60 wait.service")
        yield made


def serial(lab: Lab, host: str) -> str:
    return lab.on(host, "openssl x509 -noout -serial -in /etc/flotilla/pki/etcd-client.crt")


def is_whole(lab: Lab) -> bool:
    """All machines are in fleet, and run the unit."""
    machines, units = (lab.fleetctl(f"list-{what} --no-legend", HOSTS[3]) for what in ("machines", "units"))
    return machines.count("\n") == units.count("\tactive\t") == len(HOSTS)


def nobody_touches_the_cluster_for_a_year(lab: Lab) -> None:
    invocations, first = [lab.on(host, INVOCATIONS) for host in HOSTS], [serial(lab, host) for host in HOSTS]
    for number, host in enumerate(HOSTS):
        lab.on(host, HURRY)
        lab.on(host, ASK % lab.addresses[number % 3])
    time.sleep(LIVES * LIFE)
    for number, host in enumerate(HOSTS):
        renewed = lab.on(host, "journalctl -u flotilla-certificates.service | grep -c 'renewed .*etcd-client.crt'")
        # at half of their lives, or later on a busy machine
        assert int(renewed) >= LIVES
        assert serial(lab, host) != first[number]
        answers = lab.on(host, "cat /root/answers").splitlines()
        assert [answer for answer in answers if '"health":"true"' not in answer] == []
        assert len(answers) > LIVES * LIFE
    assert [lab.on(host, INVOCATIONS) for host in HOSTS] == invocations


def all_machines_wake_up_long_after_their_certificates_have_ended(lab: Lab) -> None:
    for host in HOSTS:
        lab.kill(host)
    time.sleep(LIFE * 2)
    # the one that has to ask comes first
    for host in reversed(HOSTS):
        lab.start(host)
    wait("the unit on all machines", 180, lambda: is_whole(lab), 1)


def a_play_finds_the_certificates_of_machines_in_order(lab: Lab) -> None:
    for host in HOSTS:
        lab.on(host, "rm -r /etc/systemd/system/flotilla-certificates.timer.d; systemctl daemon-reload")
    lab.play("site.yml")  # gives certificates the life back that they have
    for host in HOSTS:
        lab.on(host, "systemctl start flotilla-certificates.service")
    said = lab.play("site.yml")
    assert unchanged(said), said[-3000:]


def test_a_year_then_a_long_power_cut_then_a_play(lab: Lab) -> None:
    nobody_touches_the_cluster_for_a_year(lab)
    all_machines_wake_up_long_after_their_certificates_have_ended(lab)
    a_play_finds_the_certificates_of_machines_in_order(lab)


def store_a_file(lab: Lab) -> None:
    task = {"flotilla.cluster.fleet_file": {"files": [{"name": "shop/db", "content": PASSWORD}]}}
    play = lab.folder / "store.yml"
    play.write_text(json.dumps([{"hosts": "machines[0]", "gather_facts": False, "tasks": [task]}]))
    lab.play(play)


def a_machine_that_has_left_the_inventory_is_not_renewed(lab: Lab) -> None:
    left = lab.inventory.with_name("left.yml")
    left.write_text(re.sub(rf" +{HOSTS[3]}:.*\n( +ansible_host: .*\n)?", "", lab.inventory.read_text()))
    # The firewall would shut it out already, and hide whether its certificates do.
    lab.play("site.yml", inventory=left, firewall_allowed=[lab.addresses[3]])
    lab.on(HOSTS[3], 'sed -i \'s/"days": .*/"days": 9999,/\' /etc/flotilla/renewal.json')
    said = lab.on(HOSTS[3], "systemctl start flotilla-certificates.service; journalctl -n 5 -u flotilla-certificates")
    assert "its machine has left the cluster" in words(said)


def a_machine_that_is_revoked_while_it_runs_is_shut_out(lab: Lab) -> None:
    """Until then it has a certificate, open connections, and the password with which units are written."""
    stolen, runs = HOSTS[3], "systemctl show --property InvocationID docker.service wait.service"
    submit = "printf '[Service]\\nExecStart=/bin/true\\n' >{0}.service; fleetctl submit {0}.service 2>&1 || true"
    lab.on(stolen, submit.format("before"))
    before, begun = [lab.on(host, runs) for host in HOSTS[:3]], time.monotonic()
    said = lab.play("revoke.yml", inventory=lab.inventory.with_name("left.yml"), firewall_allowed=[lab.addresses[3]])
    assert "the file shop/db" in words(said)
    assert PASSWORD not in words(said)
    print(f"revoke.yml took {time.monotonic() - begun:.0f} s")
    # etcd has to refuse the machine, and not the machine an etcd that it does not know
    authority = "/etc/flotilla/pki/etcd-client-ca.crt"
    lab.on(stolen, f"echo '{lab.on(HOSTS[0], f'cat {authority}')}' >>{authority}; systemctl restart fleet")
    lab.on(stolen, submit.format("after"))
    units = lab.on(HOSTS[0], "fleetctl list-unit-files --no-legend --fields=unit").split()
    assert units == ["before.service", "wait.service"]
    assert lab.addresses[3] not in lab.on(HOSTS[0], "fleetctl list-machines")
    assert [lab.on(host, runs) for host in HOSTS[:3]] == before


@pytest.mark.destructive
def test_a_machine_leaves_and_is_revoked(lab: Lab) -> None:
    store_a_file(lab)
    a_machine_that_has_left_the_inventory_is_not_renewed(lab)
    a_machine_that_is_revoked_while_it_runs_is_shut_out(lab)
