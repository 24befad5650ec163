# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a deployment's pull asks for, what it pins, and what it advises when it fails."""

import json
import os

import pytest

from flotilla.deploy.images import advise_on_pull, resolve
from flotilla.messages.machine_calls import InspectImages, PullImages
from flotilla.messages.machine_requests import Image, MachineRequest
from flotilla.node import images, machine_request

INDEX, OF_AMD64 = (f"docker.io/shop/web@sha256:{digit * 64}" for digit in "f1")
OF_PODMAN = {"Id": "c" * 64, "Digest": OF_AMD64.partition("@")[2], "RepoDigests": [OF_AMD64, INDEX]}


@pytest.fixture
def commands(tmp_path, monkeypatch):
    """Play podman's command, and return the file with what it was called with."""
    (tmp_path / "docker").write_text(f"""#!/bin/sh
echo "$*" >>{tmp_path}/commands
case "$*" in
    image*) echo '{json.dumps([OF_PODMAN])}' ;;
    manifest*{INDEX}) echo '{{"manifests": [{{}}]}}' ;;
    manifest*) exit 125 ;;
esac""")
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(images, "NOTE_IMAGES", "true")
    return tmp_path / "commands"


def test_podman_pulls_for_the_platform_and_its_index_is_pinned(commands):
    request = MachineRequest.of(PullImages(("shop/web",), {"shop/web": "linux/amd64"}), InspectImages(("shop/web",)))
    pulled = machine_request.answer(None, request, {}).get(InspectImages)["shop/web"]
    assert resolve("shop/web", None, {}, pulled)[0].pinned == INDEX
    assert "pull --quiet --platform=linux/amd64 -- shop/web" in commands.read_text().splitlines()


def test_a_digest_in_the_file_is_pinned_as_it_is():
    assert resolve(INDEX, None, {"a": Image.from_inspection(OF_PODMAN)})[0].pinned == INDEX


def test_up_and_pull_name_the_platform_of_the_service_and_the_login(shop, monkeypatch):
    calls, answer = [], shop.cluster._answer
    monkeypatch.setattr(shop.cluster, "_answer", lambda *given: calls.append(given[1]) or answer(*given))
    (shop.folder / "compose.yaml").write_text("name: shop\nservices: {web: {image: 'web:1', platform: linux/amd64}}")
    assert "docker_registries" in shop.refused("up", "--pull=always")
    shop.ok("up")
    assert "docker_registries" in shop.refused("pull")
    pulls = [call for call in calls if isinstance(call, PullImages)]
    assert len(pulls) > 2
    assert all(call.platforms == {"web:1": "linux/amd64"} for call in pulls)


@pytest.mark.parametrize(
    ("failure", "advice"),
    [
        ("toomanyrequests: You have reached your pull rate limit.", "a login with a higher limit"),
        ("pull access denied for shop/web, repository does not exist or may require 'docker login'", "is private"),
        ("no matching manifest for linux/arm64/v8 in the manifest list entries", "give its service a platform"),
    ],
)
def test_the_advice_fits_the_failure(failure, advice):
    assert advice in advise_on_pull(failure)
