# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a host has of keys and certificates, who renews them, and whether anything is due."""

from __future__ import annotations

import dataclasses
import datetime
import hashlib
import json
import re
import typing as t

from ...module_utils._host.credentials import KEYS_BY_HOST, RENEWAL_SETTINGS
from . import authorities as stored_authorities
from . import host_keys, secrets
from .hosts import Cluster, Controller, Host, address, in_url, listen_address
from .removal import removed
from .settings import Pki

# A certificate is dated back by a day, which is gone when its host gets it.
SHORTEST_DAYS = 2
LONGEST_DAYS = 365
#: Nobody renews these on a host: docker reads its certificate only when it starts.
LASTING = ("docker-ca",)
#: Authorities that members of etcd sign for by default.
OF_CLUSTER = ("etcd-peer-ca", "etcd-client-ca", "fleet-api-ca")
#: The one that every host of a cluster trusts.
OF_ALL_HOSTS = "etcd-client-ca"
#: BasicConstraints of an authority that may have none below it, as all had before machines renewed certificates.
CHILDLESS = bytes.fromhex("30060101ff020100")
#: When a certificate begins and ends. Years from 2050 on have four digits.
VALIDITY = re.compile(rb"(?:\x17\x0d|\x18\x0f(\d\d))(\d{12})Z" * 2)
TIMER = "flotilla-certificates.timer"
ISSUER = "flotilla-issuer.socket"
AT_BOOT = "/etc/systemd/system/multi-user.target.wants/flotilla-certificates.service"
BY_HAND = (
    "certificates expire if nobody runs site.yml for months, as the CAs {} do not let machines renew"
    " them: run rotate_certs.yml with -e rotate_certs_authorities=true once; it restarts members of etcd one at a time"
)
NOT_RENEWED = (
    "the CAs {} are in the last third of their life, and this play cannot store renewed ones: run site.yml in a"
    " writable checkout, and commit the result"
)
NOT_NOTED = (
    "no member of etcd is in this play, and it cannot write {}: to let the members learn the keys that it signs, run"
    " site.yml or the role pki on these hosts and the members together"
)


def day_problems(days: int, renew_days: int, ca_days: int) -> t.Iterator[str]:
    """Lifetimes that are mutually exclusive."""
    if not SHORTEST_DAYS <= days <= LONGEST_DAYS:
        yield f"pki_days is {days}: give {SHORTEST_DAYS} to {LONGEST_DAYS}"
    elif not 0 <= renew_days <= days - SHORTEST_DAYS:
        yield (
            f"pki_renew_days is {renew_days}: give 0 to {days - SHORTEST_DAYS}, less than the days that a new"
            " certificate has left, or every run replaces every certificate"
        )
    if ca_days < 2 * days:
        yield (
            f"pki_ca_days is {ca_days}: give at least twice pki_days ({2 * days}), as no certificate outlives its"
            " authority"
        )


def authority_problems(
    certificates: t.Iterable[t.Mapping[str, t.Any]], authorities: t.Sequence[str]
) -> t.Iterator[str]:
    """Certificates that nobody would sign."""
    for name in dict.fromkeys(str(certificate["authority"]) for certificate in certificates):
        if name not in authorities:
            known = ", ".join(authorities)
            yield f"a certificate names the authority {name}, which is not in pki_authorities ({known}): add it there"


# --- what a host gets -------------------------------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True)
class PkiPlan:
    """Decisions about one host.

    :ivar authorities: names of the authorities to have on the controller
    :ivar options: options of ``flotilla.cluster.pki_request``
    :ivar due: whether anything was touched on the host, is wanted in another way, or runs out
    :ivar installation: options that bring to the host what was signed for it, {} when nothing was
    :ivar services: what renews certificates on the host, as ``flotilla.cluster.host_service`` takes it
    :ivar warnings: sentences for the user
    :ivar creates: paths of the CAs that the controller is to create
    """

    problems: list[str]
    packages: list[str]
    authorities: list[str]
    options: dict[str, t.Any]
    due: bool
    installation: dict[str, t.Any]
    services: list[dict[str, t.Any]]
    warnings: list[str]
    creates: list[str]


def _certificate(name: str, authority: str, common_name: str, usages: list[str], owner: str = "") -> dict[str, t.Any]:
    certificate = {"name": name, "authority": authority, "common_name": common_name[:64], "usages": usages}
    return {**certificate, **({"owner": owner, "group": owner} if owner else {})}


def default_certificates(host: str, member: bool, fleet_api: bool, docker_api: bool) -> list[dict[str, t.Any]]:
    """The certificates that a host's services need."""
    # The gateway inside etcd is a client of the same server and shows it the server's own certificate: without
    # clientAuth every call of the gateway fails with 503.
    both = ["serverAuth", "clientAuth"]
    certificates = []
    if member:
        certificates.append(_certificate("etcd-peer", "etcd-peer-ca", f"etcd-peer-{host}", both, "etcd"))
        certificates.append(_certificate("etcd-server", "etcd-client-ca", f"etcd-server-{host}", both, "etcd"))
    # with its authentication on, etcd's gateway refuses clients whose certificate has a common name
    certificates.append(_certificate("etcd-client", "etcd-client-ca", "", ["clientAuth"]))
    if fleet_api:
        certificates.append(_certificate("fleet-api", "fleet-api-ca", f"fleet-{host}", both))
    if docker_api:
        # not for clients, so that no machine is root on the others
        server = _certificate("docker-server", "docker-ca", f"docker-{host}", ["serverAuth"])
        certificates.append({**server, "lasting": True})
    return certificates


# --- who renews them --------------------------------------------------------------------------------------------------


def _first(pem: str) -> bytes:
    """The first certificate of a PEM text, b"" for none."""
    return next(iter(stored_authorities.certificates(pem)), b"")


def may_delegate(pem: str) -> bool:
    """Whether the authority of a PEM text may have others below it; one that is still to be made may."""
    return CHILDLESS not in _first(pem)


def is_ending(pem: str, now: float) -> bool:
    """Whether the authority of a PEM text is in the last third of its life, in which plays renew it."""
    dates = VALIDITY.search(_first(pem))
    if not dates:
        return False
    begin, end = (
        datetime.datetime.strptime(f"{(century or b'20').decode()}{rest.decode()}Z", "%Y%m%d%H%M%S%z").timestamp()
        for century, rest in (dates.group(1, 2), dates.group(3, 4))
    )
    return end - now < (end - begin) / 3


def issuer(authority: str) -> str:
    """Name of the authority below this one that a member of etcd signs with."""
    return f"{authority}-issuer"


def issuers(host: str, authorities: t.Iterable[str]) -> list[dict[str, t.Any]]:
    """The certificates of a member's own authorities."""
    return [
        {**_certificate(issuer(name), name, f"{name} of {host}", []), "sans": [], "signs": True} for name in authorities
    ]


def without_issuers(settings: Pki) -> dict[str, t.Any]:
    """What a host loses that is no member of etcd any more, as ``flotilla.cluster.host_service`` takes it."""
    names = settings.authorities or OF_CLUSTER
    keys = [f"{settings.host_directory}/{issuer(name)}{suffix}" for name in names for suffix in (".key", ".crt")]
    # the socket last, as it tells the next run that there is something left
    units = [f"/etc/systemd/system/{name}" for name in ("flotilla-issuer@.service", ISSUER)]
    return {"name": ISSUER, "state": "stopped", "enabled": False, "absent": [*keys, KEYS_BY_HOST, *units]}


@dataclasses.dataclass(frozen=True)
class Renewal:
    """How the hosts of a cluster renew their certificates.

    :ivar authorities: those that members of etcd sign for; [] when plays renew all certificates
    :ivar members: addresses of members by their hosts
    :ivar keys: the public keys of all hosts, also of those that have left
    """

    authorities: list[str]
    members: dict[str, str]
    keys: host_keys.Keys

    def service(
        self, host: Host, cluster: Cluster, controller: Controller, certificates: t.Iterable[t.Mapping[str, t.Any]]
    ) -> dict[str, t.Any]:
        """The timer that renews a host's certificates, and on a member the socket at which it signs for others."""
        settings, own = Pki.of(host.values), host.name in self.members
        content = {
            "directory": settings.host_directory,
            # of the first day nothing is left
            "days": settings.days - 1,
            "certificates": {
                one["name"]: one["authority"] for one in certificates if one["authority"] in self.authorities
            },
            "issuers": {issuer(name): name for name in self.authorities} if own else {},
            "members": [[at, settings.renewal_port] for name, at in self.members.items() if name != host.name],
            **host_keys.owned(self.keys if own else {}, set(cluster.group("all"))),
        }
        program = f"{host.layout.library}/pki"
        known = {
            **host.values,
            "settings": RENEWAL_SETTINGS,
            "program": program,
            "python": host.layout.python,
            "issuers": [issuer(name) for name in self.authorities],
            "listen": f"{in_url(listen_address(host, 'etcd_address') if own else '')}:{settings.renewal_port}",
        }
        units = ["flotilla-certificates.service", TIMER, *(["flotilla-issuer@.service", ISSUER] if own else [])]
        return {
            "name": TIMER,
            "sockets": [ISSUER] if own else [],
            "trees": [{"root": program, "packed": controller.program("pki"), "restart": False}],
            "files": [
                {
                    "path": RENEWAL_SETTINGS,
                    "content": json.dumps(content, indent=1, sort_keys=True) + "\n",
                    "restart": False,
                },
                *([{"path": KEYS_BY_HOST, "content": host_keys.as_text(self.keys), "restart": False}] if own else []),
                *(
                    {"path": f"/etc/systemd/system/{name}", "content": controller.render("pki", f"{name}.j2", known)}
                    for name in units
                ),
            ],
            "links": [{"path": AT_BOOT, "target": "../flotilla-certificates.service", "restart": False}],
        }


def sealed(options: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
    """The options with their SHA-256, which a host notes when it has all of it."""
    return {**options, "seal": hashlib.sha256(json.dumps(options, sort_keys=True).encode()).hexdigest()}


def _unique(values: t.Iterable[str]) -> list[str]:
    return list(dict.fromkeys(value for value in values if value))


def _listening(cluster: Cluster, variable: str) -> bool:
    return any(other.values.get(variable) for other in cluster.hosts.values())


def _names(host: Host, settings: Pki, own: str) -> list[str]:
    """Addresses and names in a host's certificates."""
    addresses = settings.addresses
    if addresses is None:
        addresses = _unique([own, address(host, "etcd_address"), address(host, "fleet_public_ip")])
    names = settings.names
    if names is None:
        hostname = host.values["bootstrap_hostname"] or host.facts.get("hostname")
        names = [name for name in (host.name, hostname) if name and name not in addresses]
    return _unique(["127.0.0.1", "::1", "localhost", *addresses, *names])


def plan_pki(host: Host, cluster: Cluster, controller: Controller, public_keys: host_keys.Keys) -> PkiPlan:
    """Decide about one host.

    :arg public_keys: from ``host_keys.current``, which is the same for all hosts
    """
    settings = Pki.of(host.values)
    fleet_api, docker_api = _listening(cluster, "fleet_listen"), _listening(cluster, "docker_listen")
    members = host_keys.members(host, cluster)
    member = host.name in members

    authorities = settings.authorities
    if authorities is None:
        authorities = ["etcd-peer-ca", "etcd-client-ca"] + ["fleet-api-ca"] * fleet_api + ["docker-ca"] * docker_api
    certificates = settings.certificates
    if certificates is None:
        certificates = default_certificates(host.name, member, fleet_api, docker_api)
    certificates = [*certificates, *settings.extra_certificates]
    users = settings.users
    if users is None:
        users = [{"name": "etcd", "group": "etcd", "home": "/var/lib/etcd"}] if member else []

    texts = {name: controller.text(f"{settings.directory}/{name}.crt") for name in authorities}
    keys = {name: controller.text(f"{settings.directory}/{name}.key") for name in authorities}
    creates = [
        f"{settings.directory}/{name}.{'crt' if keys[name] else 'key'}" for name in authorities if not texts[name]
    ]
    ending = [name for name in authorities if keys[name] and is_ending(texts[name], host.answered_at)]
    postponed = [name for name in ending if controller.unkept([f"{settings.directory}/{name}.crt"])]
    # one that is to be renewed is as good as missing
    texts |= {name: "" for name in ending if name not in postponed}
    # A host has one timer, which is the cluster's: certificates that a play makes beside those leave it alone.
    beside = OF_ALL_HOSTS not in authorities
    by_machines = members and settings.renewal == "machines" and not beside
    renewable = [one for one in authorities if one not in LASTING and by_machines]
    old = [name for name in renewable if not may_delegate(texts[name])]
    # one that is being replaced has the next one beside it
    staying = [name for name in old if texts[name].count("BEGIN CERTIFICATE") == 1]
    renewal = Renewal(
        [name for name in renewable if name not in old],
        {name: address(cluster.hosts[name], "etcd_address") for name in members},
        public_keys,
    )
    services = []
    if renewal.authorities or host.path("pki_renewal")["kind"] != "absent":
        service = renewal.service(host, cluster, controller, certificates)
        services = [service if renewal.authorities else removed(service)]
    if not member and host.path("pki_issuer")["kind"] != "absent":
        services.append(without_issuers(settings))

    own = address(host, "bootstrap_address")
    sans = _names(host, settings, own)
    renew_days = min(30, settings.days // 12) if settings.renew_days is None else settings.renew_days
    request = sealed(
        {
            "directory": settings.host_directory,
            "authorities": texts,
            "certificates": [
                *({"sans": sans, **one} for one in certificates),
                *(issuers(host.name, renewal.authorities) if member else ()),
            ],
            "users": users,
            "renew_days": renew_days,
        }
    )
    options = {
        **request,
        "replace_authorities": settings.replace_authorities,
        "reissue_before": settings.reissue_before,
    }
    seal = host.facts.get("seals", {}).get("pki") or {"intact": False}
    rests = seal["intact"] and seal["wish"] == request["seal"] and seal["until"] - 86400 > host.answered_at
    unknown = f"the address of {host.name} is not known: set bootstrap_address or make ansible_host an IP address"
    # only the host knows when its certificates were issued
    due = not rests or settings.reissue_before != ""
    note = host_keys.note_path(settings.directory)
    unnoted = (
        due and renewal.authorities and set(members).isdisjoint(cluster.playing) and not controller.takes_note(note)
    )
    return PkiPlan(
        problems=[
            *day_problems(settings.days, renew_days, settings.ca_days),
            *([] if own else [unknown]),
            *authority_problems(certificates, authorities),
            *stored_authorities.passphrase_problems(settings, controller, authorities),
        ],
        # Without root nothing can be installed, and on the controller Ansible's own Python has what is needed.
        packages=[] if host.facts.get("user_id") else settings.packages,
        authorities=authorities,
        options=options,
        due=due,
        installation={} if host.signed is None else {**options, "signed": dict(host.signed)},
        services=[] if beside else services,
        warnings=[
            *([BY_HAND.format(", ".join(staying))] if staying else []),
            *([NOT_RENEWED.format(", ".join(postponed))] if postponed else []),
            *([NOT_NOTED.format(note)] if unnoted else []),
        ],
        creates=creates,
    )


def mismatches(
    plans: t.Mapping[str, PkiPlan], cluster: Cluster, controller: Controller, needs_keys: bool = True
) -> list[secrets.Mismatch]:
    """Return the files of CAs on the controller that do not hold what these hosts trust, or cannot sign for them.

    :arg plans: decisions by the names of hosts
    :arg needs_keys: whether the private keys of the CAs are needed; a play that replaces the CAs does without
    """
    folders: dict[str, list[Host]] = {}
    for name in plans:
        folders.setdefault(cluster.hosts[name].values["pki_directory"], []).append(cluster.hosts[name])
    found = []
    for hosts in folders.values():
        own = [plans[host.name] for host in hosts]
        names = dict.fromkeys(name for one in own for name in one.authorities)
        signing = {certificate["authority"] for one in own for certificate in one.options["certificates"]}
        found += stored_authorities.of_authorities(hosts, controller, names, signing if needs_keys else ())
        found += host_keys.mismatches(hosts[0], cluster, controller) if OF_ALL_HOSTS in names else []
    return found
