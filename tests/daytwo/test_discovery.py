# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Members that find each other by a private discovery service: Debian's etcd by v2, a built 3.6 by v3.

Part of make test-etcd, as root: three members, and a host that runs the service.
"""

import re
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest
from daytwo.etcd import ETCD_ONLY, use_release
from support.lab import DISTRIBUTION_ETCD, Lab, unchanged, words
from support.shared import shared

MEMBERS = ["dd-01", "dd-02", "dd-03"]
SERVICE = "dd-04"
GROUPS = """
all:
  children:
    discovery:
      hosts: {dd-04: {}}
"""
TOKEN = re.compile(r"(?<=/)[0-9a-f]{32}\b")
WAITING = """
printf 'FLOTILLA_ETCD_BOOTSTRAP="--discovery-fallback=exit --discovery-proxy="\\n' >/etc/flotilla/etcd-bootstrap.env
printf 'ETCD_DISCOVERY=%s\\n' {token} >/etc/flotilla/etcd-discovery.env
systemctl start --no-block etcd
for _ in $(seq 100); do
    python3 -c 'import urllib.request, sys; print(urllib.request.urlopen("{token}").read())' | grep -q {host}= && exit
    sleep 0.1
done
exit 1
"""


def serve(lab: Lab, protocol: str) -> str:
    return lab.play(
        Path(__file__).with_name("discovery.yml"),
        more=["-i", str(lab.folder / "groups.yml")],
        discovery_protocol=protocol,
    )


def service_url(lab: Lab) -> str:
    return f"http://{lab.addresses[3]}:8087"


def kept_tokens(lab: Lab) -> list[str]:
    return [path.read_text().strip() for path in (lab.folder / ".discovery").glob("[!.]*")]


def new_token(lab: Lab) -> str:
    with urllib.request.urlopen(f"{service_url(lab)}/new?size=3") as answer:
        made: str = answer.read().decode()
    return made


def form(lab: Lab, *, fails: bool = False, more: tuple[str, ...] = (), **variables: str) -> str:
    wanted = {"etcd_bootstrap": "discovery", "etcd_discovery_url": service_url(lab), **variables}
    return lab.play(ETCD_ONLY, fails=fails, more=more, **wanted)


def wipe(lab: Lab) -> None:
    for host in MEMBERS:
        lab.on(host, "systemctl stop etcd; rm -rf /var/lib/etcd/*; rm -f /etc/flotilla/etcd-*.env")


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with Lab(folder, "etcddisc", "dd-", 4, variables=DISTRIBUTION_ETCD, packages="installed") as made:
        (folder / "groups.yml").write_text(GROUPS)
        serve(made, "v2")
        yield made


@pytest.mark.fresh(read_only=True)
def test_the_service_is_kept_as_it_is_and_keeps_no_token(lab: Lab) -> None:
    assert unchanged(serve(lab, "v2"))
    # what is left of the ones that proved it is empty
    keys = "http://127.0.0.1:8088/v2/keys/_etcd/registry?recursive=true"
    listed = lab.on(SERVICE, f"python3 -c 'import urllib.request; print(urllib.request.urlopen(\"{keys}\").read())'")
    assert '"value"' not in listed


def a_token_that_does_not_do_is_refused_before_any_host_is_changed(lab: Lab) -> None:
    used = new_token(lab)
    body = urllib.request.Request(
        f"{used}/1f?prevExist=false",
        data=b"value=other=https://192.0.2.9:2380",
        method="PUT",
        headers={"Content-Type": "application/x-www-form-urlencoded"},
    )
    urllib.request.urlopen(body).close()
    said = form(lab, fails=True, etcd_discovery_token=used)
    assert "the token belongs to another cluster: other (https://192.0.2.9:2380) registered with it" in words(said)
    assert used not in said
    assert unchanged(said)
    for host in MEMBERS:
        assert lab.on(host, "ls /etc/flotilla 2>/dev/null || true") == ""


def a_cluster_is_formed_and_the_token_is_a_secret(lab: Lab) -> None:
    token = new_token(lab)
    said = form(lab, more=("-vvv", "--diff"), etcd_discovery_token=token)
    digits = token.rpartition("/")[2]
    # the variable itself is on the command line, which -vvv does not repeat
    assert digits not in said
    assert kept_tokens(lab) == []
    assert lab.etcdctl("member list").count("started") == 3
    for host in MEMBERS:
        # etcd itself writes it into its log, which root and the group adm may read
        places = "/etc /run/systemd /tmp /root /usr/lib/systemd"
        assert lab.on(host, f"grep -rl {digits} {places} 2>/dev/null || true") == ""
        assert digits not in lab.on(host, "cat /proc/[0-9]*/cmdline | tr '\\0' ' '")
        assert lab.on(host, "ls /etc/flotilla").split() == ["etcdctl.env", "host-keys.json", "pki", "renewal.json"]
    with pytest.raises(urllib.error.HTTPError, match="404") as refusal:
        urllib.request.urlopen(f"{token}/_config/size")
    refusal.value.close()


@pytest.mark.fresh
def test_a_wrong_token_and_then_a_good_one(lab: Lab) -> None:
    a_token_that_does_not_do_is_refused_before_any_host_is_changed(lab)
    a_cluster_is_formed_and_the_token_is_a_secret(lab)


@pytest.fixture
def formed(lab: Lab) -> None:
    if not lab.on(MEMBERS[0], "ls /var/lib/etcd/member", check=False):
        form(lab, etcd_discovery_token=new_token(lab))


@pytest.mark.usefixtures("formed")
def test_it_runs_without_the_service(lab: Lab) -> None:
    lab.on(SERVICE, "systemctl stop flotilla-discovery flotilla-discovery-store")
    try:
        lab.on(MEMBERS[2], "systemctl kill --signal KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member")
        lab.play(
            "etcd_replace.yml",
            etcd_replace_host=MEMBERS[2],
            etcd_bootstrap="discovery",
            etcd_discovery_url=service_url(lab),
        )
        assert lab.etcdctl("member list").count("started") == 3
        assert unchanged(form(lab))
    finally:
        lab.on(SERVICE, "systemctl start flotilla-discovery")


@pytest.mark.usefixtures("formed")
def test_a_run_that_was_killed_while_members_waited_is_finished(lab: Lab) -> None:
    wipe(lab)
    token = new_token(lab)
    lab.on(MEMBERS[0], WAITING.format(token=token, host=MEMBERS[0]))
    assert "registered with the token already" in words(form(lab, fails=True, etcd_discovery_token=token))
    assert kept_tokens(lab) == [token]
    form(lab)
    assert kept_tokens(lab) == []
    assert lab.etcdctl("member list").count("started") == 3


@pytest.mark.destructive
def test_members_from_36_on_find_each_other_in_an_etcd(lab: Lab) -> None:
    use_release(lab, "3.6")
    wipe(lab)
    lab.on(
        SERVICE,
        "systemctl disable --now flotilla-discovery flotilla-discovery-store; rm -rf /var/lib/flotilla/discovery",
    )
    assert "etcd_discovery_protocol is v2, which etcd knows" not in words(serve(lab, "v3"))
    assert unchanged(serve(lab, "v3"))
    registry = [f"https://{lab.addresses[3]}:8087"]
    said = lab.play(ETCD_ONLY, more=("-vvv",), etcd_bootstrap="discovery", etcd_discovery_endpoints=registry)
    assert lab.etcdctl("member list").count("started") == 3
    keys = f"ETCDCTL_API=3 etcdctl --endpoints {registry[0]} get --prefix --keys-only /_etcd/"
    assert lab.on(MEMBERS[0], f". /etc/profile.d/flotilla-etcdctl.sh; unset ETCDCTL_ENDPOINTS; {keys}").strip() == ""
    assert not re.search(r"registry/[0-9a-f]{32}", said)
    lab.on(SERVICE, "systemctl stop flotilla-discovery-store")
    assert unchanged(lab.play(ETCD_ONLY, etcd_bootstrap="discovery", etcd_discovery_endpoints=registry))
