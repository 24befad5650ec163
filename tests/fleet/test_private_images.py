# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A deployer gets no image of another application that only the machines' login gives."""

import io
import json
import tarfile

import pytest
from support.mock_registry import serve_registry

from flotilla.compose.context import FILES, name_dockerfile
from flotilla.deploy.build_guard import copy_archive
from flotilla.messages.errors import ForbiddenError
from flotilla.messages.image_names import format_build_tag, leads_to
from flotilla.messages.machine_calls import CheckPublicImages
from flotilla.messages.verdict import Finding, Verdict
from flotilla.runtime import registries
from flotilla.spec.deployment import Build

PRIVATE, PUBLIC = "registry.example/bank/vault", "registry.example/tools/cache"


@pytest.fixture
def registry(tmp_path, monkeypatch):
    """Yield the address of a registry at which this machine, which has docker, has a login."""
    monkeypatch.setattr(registries, "LOGINS", [tmp_path / "config.json"])
    monkeypatch.setattr(registries, "is_podman", lambda: False)
    monkeypatch.setenv("no_proxy", "*")
    with serve_registry() as address:
        (tmp_path / "config.json").write_text(json.dumps({"auths": {f"https://{address}/v1/": {"auth": "YTpi"}}}))
        yield address


@pytest.mark.parametrize(
    ("owner", "finding"),
    [("public", "proved"), ("open", "proved"), ("bank", "failed"), ("hidden", "failed"), ("busy", "unknown")],
)
def test_a_registry_is_asked_without_the_login(registry, owner, finding):
    repository = f"{registry}/{owner}/web"
    verdicts = registries.check_public([f"{repository}:gone"], [f"{repository}:1", f"{registry}/bank/other:1"])
    assert {name: verdict.finding for name, verdict in verdicts.items()} == {repository: finding}


def test_no_registry_is_asked_where_no_login_can_matter(registry, tmp_path, monkeypatch):
    monkeypatch.setattr(registries, "_is_public", lambda *_arguments: pytest.fail("a registry was asked"))
    (tmp_path / "config.json").write_text(json.dumps({"auths": {"https://index.docker.io/v1/": {}}}))
    names = [f"{registry}/bank/web:1", "postgres:17"]
    assert registries.check_public(names, names) == {}


@pytest.mark.parametrize(
    ("name", "other", "engines"),
    [
        ("index.docker.io/bank/web@sha256:1", "bank/web:1", "docker podman"),
        ("docker.io/library/web", "web:1", "docker podman"),
        ("Registry.Example:443/web:flotilla-1f", "registry.example/web:1", "docker podman"),
        ("web:1", "registry.example/bank/web:1", "podman"),
        ("web:2", "registry.example/bank/web:1", ""),
        ("docker.io/library/web:1", "registry.example/bank/web:1", ""),
        ("registry.example:5000/web:1", "registry.example/web:1", ""),
    ],
)
def test_each_spelling_of_a_repository_is_known(name, other, engines):
    assert [engine for engine in ("docker", "podman") if leads_to(name, other, engine == "podman")] == engines.split()


def test_a_build_reads_only_public_images_of_others(registry, monkeypatch):
    private, public = f"{registry}/bank/vault", f"{registry}/public/web"

    def build(dockerfile, *options):
        described, archive = Build(format_build_tag("web", "0", "shop"), "", options=options), io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w") as packed:
            member = tarfile.TarInfo(f"{FILES}/{name_dockerfile(described)}")
            member.size = len(dockerfile)
            packed.addfile(member, io.BytesIO(dockerfile.encode()))
        copy_archive(io.BytesIO(archive.getvalue()), io.BytesIO(), described, (), [private, f"{public}:1"])

    monkeypatch.setattr(registries, "is_podman", lambda: True)
    build(f"FROM {public}:2 AS vault\nFROM {registry}/shop/base\nCOPY --from=vault / /")
    for words in (
        [f"FROM {private}:2"],
        ["FROM vault"],
        [f"FROM scratch\nCOPY --from={private} / /"],
        ["ARG BASE\nFROM $BASE", f"--build-arg=BASE={private}"],
        ["FROM base", f"--build-context=base=docker-image://{private}"],
    ):
        with pytest.raises(ForbiddenError, match=f"flotilla access grant shop image={private}$"):
            build(*words)


@pytest.fixture
def asked(shop, monkeypatch):
    """Have bank run a private and a public image, and return the list of what machines are asked about them."""
    calls, answer = [], shop.cluster._answer

    def answer_about_logins(letter, call, report):
        if not isinstance(call, CheckPublicImages):
            return answer(letter, call, report)
        calls.append(call)
        # the first machine reaches no registry
        findings = {PRIVATE: Finding.FAILED, PUBLIC: Finding.PROVED} if letter != "a" else {}
        names = (other.partition(":")[0] for other in call.others)
        return report.with_result(
            CheckPublicImages, {name: Verdict(findings.get(name, Finding.UNKNOWN)) for name in names}
        )

    monkeypatch.setattr(shop.cluster, "_answer", answer_about_logins)
    write(shop, f"{PRIVATE}:1", f"{PUBLIC}:1")
    shop.ok("-p", "bank", "up")
    return calls


def write(shop, *images):
    services = {f"part{number}": {"image": image} for number, image in enumerate(images)}
    (shop.folder / "compose.yaml").write_text(json.dumps({"name": "shop", "services": services}))


def test_a_private_image_of_another_application_needs_a_grant(shop, keys, asked):
    key, name = keys.add("ci", "deploy", "shop"), f"{PRIVATE}:2"
    write(shop, name)
    with keys.using(key):
        assert f"flotilla access grant shop image={PRIVATE}" in shop.refused("up")
    for call, image in (("inspect-images", name), ("pull-images", name), ("fetch-images", {"name": name})):
        body = {"calls": [{"name": call, "arguments": {"images": [image]}}]}
        assert keys.send(key, "POST", "/machine-requests", body)[0] == 403
    pin = {"reference": "web", "pinned": f"{PRIVATE}@sha256:{'0' * 64}"}
    deploy = {"deployment": {"name": "shop", "services": [{"name": "shop-web", "image": "web"}]}, "images": [pin]}
    assert (
        keys.send(key, "POST", "/applications/shop/releases", {"base": [0, 0], "token": "a", "deploy": deploy})[0]
        == 403
    )
    shop.ok("access", "grant", "shop", f"image={PRIVATE}")
    with keys.using(key):
        shop.ok("up")


def test_public_images_and_the_own_ones_meet_no_refusal(shop, keys, asked):
    key, of_both = keys.add("ci", "deploy", "shop"), keys.add("team", "deploy", "bank", "pr-*")
    write(shop, f"{PUBLIC}:1", "registry.example/shop/web:1")
    with keys.using(key):
        shop.ok("up")
    assert {call.others for call in asked} == {(f"{PUBLIC}:1",)}
    asked.clear()
    write(shop, f"{PUBLIC}:1", f"{PRIVATE}:1")
    shop.ok("up")
    write(shop, f"{PUBLIC}:2", f"{PRIVATE}:2")
    with keys.using(key):
        shop.ok("up")
    with keys.using(of_both):
        shop.ok("-p", "pr-1", "up")
    assert not asked
