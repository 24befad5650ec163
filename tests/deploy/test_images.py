# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which image a tag stands for in a release."""

from dataclasses import replace

import pytest

from flotilla.deploy.images import resolve
from flotilla.messages.image_names import kept_name
from flotilla.messages.machine_requests import Image

TAG = "shop/web:1"


def image(number: int, *repositories: str, content: str = "") -> Image:
    digests = tuple(f"{repository}@sha256:{str(number) * 64}" for repository in repositories)
    return Image(f"sha256:{str(number) * 12}", digests, f"2026-01-0{number}", content or str(number))


OLD, NEW = image(1, "shop/web"), image(2, "shop/web")


def pinned(*found: Image, before: Image | None = None, pulled: Image | None = None) -> tuple[str, str]:
    """What units run, and the warning."""
    previous = resolve(TAG, None, {"a": before})[0] if before else None
    pin, warning = resolve(TAG, previous, {f"host-{place}": one for place, one in enumerate(found)}, pulled)
    return pin.pinned if pin else "nothing", warning


def test_a_digest_is_taken_only_from_the_repository_of_the_tag() -> None:
    """No machine could pull one that podman has made up for an image that it has loaded."""
    assert pinned(OLD, OLD) == (OLD.digests[0], "")
    assert pinned(image(1, "localhost/shop/web", "other")) == ("shop/web:flotilla-1", "")


def test_architectures_share_a_digest() -> None:
    assert pinned(OLD, Image("sha256:arm", OLD.digests)) == (OLD.digests[0], "")


def test_the_release_before_knows_an_image_that_no_machine_at_hand_has() -> None:
    assert pinned() == ("nothing", "")
    assert pinned(before=OLD) == (OLD.digests[0], "")


def test_a_pulled_image_stays_although_other_machines_have_the_old_one_under_its_tag() -> None:
    pin, _warning = resolve(TAG, resolve(TAG, None, {"a": OLD})[0], {"a": OLD, "b": OLD}, pulled=NEW)
    assert pin is not None
    assert pin.pinned == NEW.digests[0]
    assert resolve(TAG, pin, {"a": NEW, "b": OLD}) == resolve(TAG, pin, {"b": OLD}) == (pin, "")


def test_an_image_that_one_machine_has_replaced_changes_nothing_and_is_reported() -> None:
    runs, warning = pinned(OLD, NEW, before=OLD)
    assert runs == OLD.digests[0]
    assert "111111111111 on host-0, 222222222222 on host-1" in warning
    assert pinned(NEW, NEW, before=OLD) == (NEW.digests[0], "")


def test_of_different_images_the_newest_is_taken_if_all_machines_can_run_it() -> None:
    assert pinned(NEW, OLD) == (NEW.digests[0], "")
    assert pinned(image(1), image(2)) == ("shop/web:flotilla-2", "")
    runs, warning = pinned(image(1), replace(image(2), architecture="arm64"))
    assert (runs, warning.endswith("until then replicas may differ")) == ("", True)


def test_what_each_machine_has_imported_by_itself_has_one_name_that_no_tag_moves() -> None:
    assert pinned(image(1, content="same"), image(2, content="same")) == ("shop/web:flotilla-same", "")


def inspected(engine: str, layer: str = "sha256:1a", **config: object) -> Image:
    """One image that is in no registry, as docker's own store, containerd's and podman describe it."""
    config_id, manifest = f"sha256:{'c' * 64}", f"sha256:{'d' * 64}"
    own = {
        "overlay2": {"Id": config_id, "RepoDigests": []},
        "containerd": {"Id": manifest, "RepoDigests": [f"shop/web@{manifest}"]},
        "podman": {"Id": config_id[7:], "Digest": manifest, "RepoDigests": [f"docker.io/shop/web@{manifest}"]},
    }[engine]
    return Image.from_inspection({**own, "RootFS": {"Layers": [layer]}, "Config": config, "Architecture": "amd64"})


@pytest.mark.parametrize("engines", ["containerd", "podman", "overlay2 containerd", "containerd overlay2 podman"])
def test_a_loaded_image_has_the_same_pin_in_every_store(engines: str) -> None:
    found, first = [inspected(engine) for engine in engines.split()], inspected("overlay2")
    assert pinned(*found) == pinned(*found, before=first) == pinned(first)
    assert "@" not in pinned(*found)[0]


def test_other_layers_or_labels_are_another_pin() -> None:
    editions = inspected("overlay2"), inspected("overlay2", "sha256:2b"), inspected("overlay2", Labels={"a": "b"})
    assert len({pinned(one) for one in editions}) == 3


def test_a_digest_of_containerds_store_counts_once_a_registry_is_known_to_have_it() -> None:
    one = inspected("containerd")
    by_digest = (one.digests[0], "")
    assert pinned(pulled=one) == by_digest
    assert pinned(one, replace(inspected("overlay2"), digests=one.digests)) == by_digest
    assert pinned(one, replace(one, content="other", architecture="arm64")) == by_digest
    before = resolve(TAG, None, {}, one)[0]
    assert resolve(TAG, before, {"a": one}) == (before, "")


def test_docker_and_podman_keep_a_digest_under_the_same_tag() -> None:
    digest = f"sha256:{'ab' * 32}"
    names = f"nginx@{digest}", f"docker.io/library/nginx@{digest}", f"nginx:1.28@{digest}"
    assert set(map(kept_name, names)) == {f"nginx:flotilla-{'ab' * 16}"}
    assert kept_name(f"registry.example:5000/web@{digest}") == f"registry.example:5000/web:flotilla-{'ab' * 16}"
