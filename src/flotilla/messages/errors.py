# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What ends a command: both are told in one sentence."""

from __future__ import annotations


class CtlError(Exception):
    """The command failed; exit status 1."""


class UnreachableError(CtlError):
    """fleetd does not answer, or cannot reach etcd; it may again in a moment."""


class VersionError(CtlError):
    """The client and the cluster do not understand each other, or the cluster is being upgraded."""


class RejectedError(CtlError):
    """fleetd has found a request invalid, and has not carried it out."""


class ForbiddenError(CtlError):
    """The client's key is not valid, or its role or the application's grants do not allow a request."""


class UsageError(Exception):
    """The command line makes no sense; exit status 2."""
