# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Judges the values that are given for secrets, for the marks of the files and shells that they have passed. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from .errors import PlanError

_SSH_KEY_END = "-----END OPENSSH PRIVATE KEY-----"


def _find_damage(value: str) -> str:
    """Return what shows that a value is not as its user means it, with the fix; "" if nothing does."""
    if value.startswith("\ufeff"):
        return "begins with a byte order mark: save its file as UTF-8 without one"
    if value.endswith(("\r", f"{_SSH_KEY_END}\r\n")):  # ssh cannot read a key with CRLF
        return "ends with a carriage return: save its file with LF line ends"
    if value.startswith("-----BEGIN ") and "-----END " not in value:
        return "is only the beginning of a key or certificate: give the whole file, as in 'secret set NAME <FILE'"
    return ""


def accept_values(given: Mapping[str, str], stored: Mapping[str, str]) -> dict[str, str]:
    """Return the values to store. Raises PlanError. One that is stored stays as it is: data may depend on it."""
    new = {name: value for name, value in given.items() if value != stored.get(name)}
    if errors := [f"the value of {name} {damage}" for name, value in new.items() if (damage := _find_damage(value))]:
        raise PlanError(*errors)
    # "$(cat key)" and Ansible's lookup drop the last line end, without which ssh cannot read the key
    return {**given, **{name: f"{value}\n" for name, value in new.items() if value.endswith(_SSH_KEY_END)}}
