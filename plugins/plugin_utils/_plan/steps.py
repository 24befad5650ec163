# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The steps of site.yml: their order, their headings in the output, and the task files that carry them out."""

from __future__ import annotations

import dataclasses
import typing as t


@dataclasses.dataclass(frozen=True)
class Step:
    """One step of site.yml, and the hosts that need it.

    All hosts of the play go through the same list of steps, because Ansible would not keep the order of different ones.

    :ivar title: the heading in the output
    :ivar role: the role that has the tasks; "" for a file in playbooks/tasks
    :ivar tasks: name of the task file, without its extension
    """

    name: str
    title: str
    role: str
    tasks: str
    hosts: list[str] = dataclasses.field(default_factory=list)


#: The steps up to the start of the services, in their order.
SETUP = (
    # An archive or a token that is unusable, or a closed port, stops the play before any host is changed.
    Step("download", "Download the etcd release", "etcd", "download"),
    Step("token", "Check the discovery token", "etcd", "token_check"),
    Step("ports", "Check that the hosts reach one another", "bootstrap", "ports"),
    Step("package_lists", "Update the package lists", "bootstrap", "update"),
    Step("sources", "Check that the package sources have what the cluster needs", "bootstrap", "sources"),
    Step("apt", "Install packages", "bootstrap", "install_apt"),
    Step("package", "Install packages", "bootstrap", "install_package"),
    Step("simulated", "Install packages", "bootstrap", "install_simulated"),
    Step("haproxy", "Leave starting HAProxy to fleet", "fleet", "haproxy"),
    Step("hostname", "Set the host name", "bootstrap", "hostname"),
    # Replicas may be placed on a machine as soon as it has joined.
    Step("service_packages", "Install the packages that services need", "service", "packages"),
    # The members of etcd have to let a new host in before it joins them.
    Step("admit", "Let new hosts through the firewall of hosts outside of the play", "firewall", "admit_all"),
    Step("firewall", "Update the firewall", "firewall", "rules"),
    Step("repository", "Install docker from its own repository", "docker", "repository"),
    Step("venv", "Create fleet's virtual environment", "fleet", "venv"),
    Step("sign", "Check certificates, and sign those that are due", "pki", "sign"),
    # A running cluster is queried with the certificates. On a new one they are installed with the services.
    Step("certificates", "Install the signed certificates", "pki", "install"),
    Step("release", "Install the etcd release", "etcd", "release"),
    Step("bootstrap_mode", "Decide how etcd members start, and add new ones", "etcd", "bootstrap_mode"),
    Step("services", "Run the services", "", "site_services"),
)

#: The steps after the start of the services, in their order.
FINISH = (
    Step("restart", "Restart etcd members one at a time", "etcd", "roll"),
    Step("delete_token", "Delete the discovery token", "etcd", "discovered"),
    Step("users", "Update fleet's users in etcd", "fleet", "users"),
    Step("wait", "Wait for fleet", "fleet", "wait"),
    Step("network", "Wait for the network", "network", "wait"),
    Step("coreos", "Install CoreOS compatibility", "fleet", "coreos"),
    Step("coreos_absent", "Remove CoreOS compatibility", "fleet", "coreos_absent"),
    Step("snapshot", "Fetch the newest daily snapshot of etcd", "etcd", "fetch_daily"),
    Step("summary", "Show the summary", "", "site_summary"),
)


def needed(steps: t.Iterable[Step], due: t.Mapping[str, t.Collection[str]]) -> list[Step]:
    """Return those of the steps that any host needs, in their order and with their hosts.

    :arg due: for each host the names of the steps that it needs
    """
    found = (dataclasses.replace(step, hosts=[host for host in due if step.name in due[host]]) for step in steps)
    return [step for step in found if step.hosts]
