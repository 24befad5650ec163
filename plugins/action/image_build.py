# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The action of M(flotilla.cluster.image_build): sends what an image is made of, and fetches the image."""

from __future__ import annotations

import os
import re
import shlex
import tempfile
import typing as t

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ..plugin_utils import _package  # noqa: F401  # pylint: disable=unused-import

# isort: split
from ...src.flotilla.deploy.compose.context import Context

ARGUMENTS: dict[str, dict[str, t.Any]] = {
    "name": {"type": "str", "required": True},
    "src": {"type": "path", "required": True},
    "dockerfile": {"type": "str", "default": "Dockerfile"},
    "inline": {"type": "str", "default": ""},
    "options": {"type": "list", "elements": "str", "default": []},
}


class ActionModule(ActionBase):
    """The action that DOCUMENTATION of the module describes."""

    _supports_check_mode = True

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        result = super().run(tmp, task_vars)
        action: t.Any = self  # ansible-core's plugins have no annotations
        _validation, asked = action.validate_argument_spec(argument_spec=ARGUMENTS)
        name = shlex.quote(asked["name"])
        missing = bool(action._low_level_execute_command(f"docker image inspect {name}")["rc"])
        if self._task.check_mode:
            return {**result, "changed": missing}
        folder = action._make_tmp_path()
        try:
            if missing:
                self._build(asked, action._connection._shell.join_path(folder, "context.tar"))
            image = action._connection._shell.join_path(folder, "image.tar.gz")
            self._call(f"docker save {name} | gzip -1 >{shlex.quote(image)}")
            number, archive = tempfile.mkstemp(prefix="flotilla-image-", suffix=".tar.gz")
            os.close(number)
            action._connection.fetch_file(image, archive)
        finally:
            action._remove_tmp_path(folder)
        return {**result, "changed": missing, "archive": archive}

    def _build(self, asked: t.Mapping[str, t.Any], remote: str) -> None:
        """Send the folder and have the image built."""
        context = Context(asked["src"], asked["dockerfile"], asked["inline"])
        with tempfile.NamedTemporaryFile(prefix="flotilla-context-") as packed:
            try:
                context.pack(t.cast("t.IO[bytes]", packed))
            except OSError as error:
                raise AnsibleActionFail(f"image_build: {error.filename}: {error.strerror}") from error
            packed.flush()
            t.cast("t.Any", self)._transfer_file(packed.name, remote)
        words = ["docker", "build", f"--tag={asked['name']}", f"--file={asked['dockerfile']}", *asked["options"], "-"]
        # podman's default, the OCI format, has no HEALTHCHECK; docker ignores the variable
        self._call(f"BUILDAH_FORMAT=docker {shlex.join(words)} <{shlex.quote(remote)}")

    def _call(self, command: str) -> None:
        """Run a command on the host. Raises AnsibleActionFail with the end of what it says."""
        done = t.cast("t.Any", self)._low_level_execute_command(f"set -e; {command}")
        if done["rc"]:
            said = (done["stdout"] + done["stderr"]).strip()[-2000:]
            # the arguments of a build may hold passwords
            shown = [re.sub("(?s)^(--build-arg=[^=]*=).*", r"\1...", word) for word in shlex.split(command)]
            raise AnsibleActionFail(f"image_build: {' '.join(shown).split(' <', maxsplit=1)[0]} failed:\n{said}")
