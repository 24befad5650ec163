# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides which images of other applications a deployer needs a grant for: those that only a login gives."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

from ...messages.image_names import parse_repository, split_name
from ...messages.releases import Release
from ...messages.verdict import Verdict
from .grants import is_granted
from .needs import Need


def list_repositories(releases: Iterable[Release]) -> set[tuple[str, str]]:
    """Return the registry and the path of each image of these releases."""
    return {split_name(pin.reference)[:2] for release in releases for pin in release.images}


def list_foreign(releases: Iterable[Release], is_own: Callable[[str], bool], grants: Collection[str]) -> list[str]:
    """Return the pulled and loaded images whose repositories only other applications have, and no grant covers.

    :param is_own: whether the deployer has an application of this name
    """
    own, others = list[Release](), list[Release]()
    for release in (release for release in releases if release.description):
        name = json.loads(release.description)["name"]
        (own if is_own(name) or is_granted(f"clone={name}", grants) else others).append(release)
    had = list_repositories(own)
    names = {pin.reference for release in others for pin in release.images if not pin.built_from}
    return sorted(
        name
        for name in names
        if split_name(name)[:2] not in had and not is_granted(f"image={parse_repository(name)}", grants)
    )


def list_image_needs(answers: Sequence[Mapping[str, Verdict]]) -> Iterator[Need]:
    """Yield the grant for each repository that is not known to be public.

    :param answers: of the machines, to ``CheckPublicImages``
    """
    for repository in sorted({name for answer in answers for name in answer}):
        verdicts = [answer[repository] for answer in answers if repository in answer]
        if not any(verdict.is_proved for verdict in verdicts):
            evidence = max(verdicts, key=lambda verdict: verdict.has_failed).evidence
            yield Need(f"image={repository}", f"another application runs {repository}, and {evidence}, so it")
