# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Where documents go: for each cloud how one is handed over, how large it may be, and how it is encoded. Pure."""

from __future__ import annotations

import base64
import gzip
import hashlib
import json
import typing as t

from .walk import ERROR, Finding


class Target(t.NamedTuple):
    """One place.

    ``limit`` in bytes of what ``counted`` names: the document (raw) or its base64 form. ``encoding`` is what the
    place's API takes: text or base64. ``encodes``: the command in ``how`` makes that of a file by itself. ``packs``: a
    gzip of the document is understood. ``networks``: cloud-init finds a network there, which is never in the user-data.
    ``how``: how to do it, with the name of the file; ``ignition`` where that is another way.
    """

    title: str
    limit: int = 0
    counted: str = "raw"
    encoding: str = "text"
    encodes: bool = True
    packs: bool = False
    networks: bool = False
    how: str = ""
    ignition: str = ""


TARGETS: dict[str, Target] = {
    "none": Target("no place in particular", networks=True),
    "ec2": Target("Amazon EC2", 16384, packs=True, how="aws ec2 run-instances --user-data fileb://{file}"),
    "gce": Target(
        "Google Compute Engine", 262144,
        how="gcloud compute instances create NAME --metadata-from-file user-data={file}",
    ),
    # its command reads the file as text, so nothing is packed
    "azure": Target("Azure", 65535, encoding="base64", how="az vm create --custom-data {file}"),
    "digitalocean": Target("DigitalOcean", 65536, how="doctl compute droplet create NAME --user-data-file {file}"),
    "rackspace": Target(
        "Rackspace", 65535, "base64", "base64", packs=True,
        how="openstack server create --config-drive true --user-data {file} (Flatcar reads the drive only)",
    ),
    "openstack": Target(
        "OpenStack", 65535, "base64", "base64", packs=True, how="openstack server create --user-data {file}"
    ),
    "brightbox": Target(
        "Brightbox", 16384, "base64", "base64", packs=True, how="brightbox servers create --user-data-file {file}"
    ),
    "vmware": Target(
        "VMware", 65536, "base64", "base64", encodes=False, packs=True,
        how="guestinfo.userdata with the text of {file}, and guestinfo.userdata.encoding={encoding}",
        ignition="guestinfo.ignition.config.data with the text of {file}, and"
        " guestinfo.ignition.config.data.encoding={encoding}",
    ),
    "qemu": Target(
        "QEMU", networks=True, how="an ISO of the documents, whose label is cidata, as a drive",
        ignition="-fw_cfg name=opt/org.flatcar-linux/config,file={file}",
    ),
    "iso": Target("a NoCloud ISO", networks=True, how="attach the ISO, whose label is cidata, as a drive"),
    "nocloud": Target(
        "a NoCloud seed directory", networks=True, how="/var/lib/cloud/seed/nocloud/ on the machine's disk"
    ),
    "config-drive": Target(
        "a config drive", networks=True, how="attach the ISO, whose label is config-2, as a drive"
    ),
    "virtualbox": Target(
        "a Flatcar box of Vagrant", 1024,
        how="{file} beside the Vagrantfile",
        ignition="{file} as config.ign beside the Vagrantfile; larger ones need a stub with a URL",
    ),
    "http": Target(
        "an HTTP server", how="ignition.config.url=, cloud-config-url= or ds=nocloud;s= on the kernel's command line"
    ),
}  # fmt: skip


class Payload(t.NamedTuple):
    """What is handed over.

    ``text`` in ``encoding`` is what an API takes, ``size`` what counts of it. The file ``name`` holds ``data``, exactly
    what the place's command reads.
    """

    text: str
    encoding: str
    size: int
    name: str
    data: bytes


def how(handed: Payload, target: Target, ignition: bool) -> str:
    """How to hand it over."""
    return (target.ignition if ignition and target.ignition else target.how).format(
        file=handed.name, encoding=handed.encoding
    )


def payload(name: str, document: str, target: Target, packable: bool) -> tuple[Payload, Finding | None]:
    """The document as the target takes it, packed when it is too large otherwise, and what is wrong with its size.

    :param name: of the document's own file
    """
    raw = document.encode("utf-8", "surrogatepass")
    plain = _encoded(name, raw, target, "")
    if not target.limit or plain.size <= target.limit:
        return plain, None
    if target.packs and packable:
        plain = _encoded(f"{name}.gz", gzip.compress(raw, 9, mtime=0), target, "gzip+")
        if plain.size <= target.limit:
            return plain, None
    counted = " in base64" if target.counted == "base64" else ""
    packed = " after compression" if plain.encoding.startswith("gzip") else ""
    return plain, Finding(
        "size-limit", ERROR, 0, "",
        f"is {plain.size} bytes{counted}{packed}, but {target.title} allows {target.limit}; copy large files after"
        " boot, or use a stub that fetches the document (stub_url)",
    )  # fmt: skip


def _encoded(name: str, data: bytes, target: Target, packing: str) -> Payload:
    # what is packed is no text, so it travels in base64, whatever counts
    wrapped = bool(packing) or target.encoding == "base64"
    encoded = base64.b64encode(data)
    size = len(encoded) if target.counted == "base64" else len(data)
    text = encoded.decode() if wrapped else data.decode("utf-8", "surrogatepass")
    encoding = f"{packing}base64" if wrapped else "text"
    if target.encodes:
        return Payload(text, encoding, size, name, data)
    return Payload(text, encoding, size, f"{name}.b64", encoded)


def stub(format_: str, url: str, document: str) -> str:
    """A small document that fetches the whole one.

    :raises ValueError: when the format knows no such thing, or the URL is none
    """
    if not url.startswith(("https://", "http://")) or any(char.isspace() for char in url):
        raise ValueError(f"stub_url is {url!r}; give an http:// or https:// URL")
    if format_ == "ignition":
        digest = hashlib.sha512(document.encode()).hexdigest()
        replace = {"source": url, "verification": {"hash": f"sha512-{digest}"}}
        content = {"ignition": {"version": "3.3.0", "config": {"replace": replace}}}
        return json.dumps(content, separators=(",", ":")) + "\n"
    if format_ == "cloud-init":
        return f"#include\n{url}\n"
    raise ValueError("stub_url is unsupported in format coreos, which cannot fetch another document; use ignition")
