# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a client asks of the cluster: the body of ``POST /applications/NAME/plan`` and of ``/releases``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field

from ..common import codec
from ..common.lazy_dataclass import dataclass
from ..messages.losses import Loss, LossKind
from ..messages.origin import Checkout
from ..messages.releases import Clone, ImagePin
from ..messages.takeover import Takeover
from .deployment import Deployment

#: Bytes of a request as JSON, with the contents of all files but its deployment's ``pieces``.
REQUEST_MAX = 64 * 2**20
#: Its texts, commas and opening brackets. Each may take a hundred times its size in memory once it is decoded.
REQUEST_TOKENS_MAX = 1_000_000
#: Items of one of its lists.
REQUEST_LIST_MAX = 20_000


@dataclass(frozen=True)
class Policy:
    """How a release is rolled out, as the user has asked.

    :ivar timeout: seconds that may pass until the next replica is up, unless a service needs more
    :ivar monitor: seconds for which new replicas are watched, unless their service says otherwise
    :ivar rollback: whether a release that fails is rolled back
    :ivar new_volumes: whether all losses of data are accepted
    :ivar adopt: whether to take the application over from docker compose on one of the machines
    :ivar ends_early: whether the watch of a release that replaces nothing ends once its replicas are seen to work
    :ivar accept_losses: the names of the losses that the user has accepted, or their kinds
    """

    timeout: int = 300
    monitor: int = 30
    rollback: bool = True
    new_volumes: bool = False
    adopt: bool = False
    ends_early: bool = False
    accept_losses: tuple[str, ...] = ()

    def accepts(self, loss: Loss) -> bool:
        """Return whether the user has agreed to a loss."""
        return loss.is_among(self.accept_losses) or (self.new_volumes and loss.kind is LossKind.DATA)

    def removes_orphan(self, service: str) -> bool:
        """Return whether a service goes although only its profile is off; ``service`` is its name in the files."""
        return self.accepts(Loss(LossKind.SERVICE, service, "", ""))


@dataclass(frozen=True)
class Deploy:
    """Run what a description says.

    :ivar images: what the name of each image stands for
    :ivar probe_image: an image with ``nc`` that machines have, to test their firewalls with
    :ivar taken_over: the plan's takeover, once the client has stopped its containers and made its copies
    :ivar only: the services to deploy, beside which all others stay as they are; none for all
    :ivar clone: what the application is a clone of; one that is a clone stays so without this
    :ivar inactive: the services of the description whose profile is off; they stay as they run, or do not come
    :ivar checkout: where the description is from; None without a compose file
    """

    deployment: Deployment
    images: tuple[ImagePin, ...] = ()
    probe_image: str = ""
    taken_over: Takeover | None = None
    clone: Clone | None = None
    only: tuple[str, ...] = ()
    inactive: tuple[str, ...] = ()
    checkout: Checkout | None = None


@dataclass(frozen=True)
class PieceUpload:
    """The body of ``PUT /applications/NAME/pieces``: one of a deployment's ``pieces``, with its content in base64."""

    tree: str
    name: str
    content: str = field(repr=False)


@dataclass(frozen=True)
class RollBack:
    """Return to the release with this number, or for 0 to the one before.

    :ivar is_confirmed: whether the user has agreed to the plan's ``questions``
    """

    number: int = 0
    is_confirmed: bool = False


@codec.exact
@dataclass(frozen=True)
class ReleaseRequest:
    """One of ``deploy``, ``roll_back``, ``scale``, ``apply_secrets`` and ``remove``, for one application.

    :ivar base: the application's :attr:`~..common.releases.Application.base` as the client has seen it
    :ivar token: chosen by the client, so that a request that is sent twice makes one release
    :ivar scale: numbers of replicas, by the names of services
    :ivar apply_secrets: whether to give the current release's services the present values of their secrets
    :ivar remove_volumes: with ``remove``, the names of the volumes and copies that go too, by the ids of their machines
    :ivar remove_history: with ``remove``, whether the releases and certificates go too
    """

    base: tuple[int, ...]
    token: str
    author: str = ""
    commit: str = ""
    policy: Policy = field(default_factory=Policy)
    deploy: Deploy | None = None
    roll_back: RollBack | None = None
    scale: Mapping[str, int] = field(default_factory=dict)
    remove: bool = False
    apply_secrets: bool = False
    remove_volumes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    remove_history: bool = False
