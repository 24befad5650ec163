# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A system that installs with dnf, and calls its packages otherwise.

Part of make test-etcd, as root. No archive of such a system can be had here: a host of Debian says that it is Fedora,
and has Debian's dnf and rpm with a repository of empty packages. The programs are there before, so this shows what
roles ask for and how, not that a cluster runs on Fedora.
"""

from collections.abc import Iterator
from typing import Any

import pytest
import yaml
from support.commands import ROOT
from support.lab import DISTRIBUTION_ETCD, Lab, unchanged, words

ARCHIVE = {
    *("busybox-static", "ca-certificates", "conntrack-tools", "etcd", "iproute", "iptables-nft", "moby-engine"),
    *("nftables", "wireguard-tools"),
    *(
        f"python3-{name}"
        for name in ("aiohttp", "cryptography", "dbus-fast", "dns", "h2", "pyyaml", "requests", "wsproto")
    ),
}
DISGUISE = r"""
set -eu
apt-get -qq update
DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install dnf rpm createrepo-c >/dev/null
version=$(etcd --version | awk 'NR == 1 {print $3}')
for name in $names; do
    printf 'Name: %s\nVersion: %s\nRelease: 1.fc40\nSummary: empty\nLicense: MIT\n%%description\n%%files\n' \
        "$name" "$([ "$name" = etcd ] && echo "$version" || echo 99)" >/run/empty.spec
    rpmbuild --quiet -bb --define '_rpmdir /srv/rpm' /run/empty.spec
done
createrepo_c --quiet /srv/rpm
mkdir -p /etc/yum.repos.d
printf '[own]\nname=own\nbaseurl=file:///srv/rpm\ngpgcheck=0\n' >/etc/yum.repos.d/own.repo
rm /etc/os-release /etc/debian_version
printf 'NAME=Fedora\nID=fedora\nVERSION_ID=40\nPRETTY_NAME="Fedora Linux 40"\n' >/etc/os-release
echo 'Fedora release 40' >/etc/redhat-release
rm /usr/bin/apt-get /usr/bin/dpkg-query
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with Lab(
        tmp_path_factory.mktemp("dnf"), "dnf", "dnf-", 1, packages="installed", variables=DISTRIBUTION_ETCD
    ) as made:
        made.on(made.hosts[0], f"names='{' '.join(ARCHIVE)}'{DISGUISE}")
        yield made


def test_the_refusal_says_how_to_try_it(lab: Lab) -> None:
    assert "set bootstrap_systems: {}, and bootstrap_package_names" in words(lab.play("site.yml", fails=True))


def test_its_names_are_all_it_takes(lab: Lab) -> None:
    example = (ROOT / "docs/support.md").read_text().partition("```yaml")[2].partition("```")[0]
    given: dict[str, Any] = {**yaml.safe_load(example), "etcd_source": "distribution"}
    asked = "rpm --query --all --queryformat '%{NAME} '"
    lab.play("site.yml", more=["--check"], **given)
    assert lab.on(lab.hosts[0], asked).split() == []
    lab.play("site.yml", **given)
    assert set(lab.on(lab.hosts[0], asked).split()) == ARCHIVE
    assert lab.addresses[0] in lab.on(lab.hosts[0], "fleetctl list-machines")
    assert unchanged(lab.play("site.yml", **given))
