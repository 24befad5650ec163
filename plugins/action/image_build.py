# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The action of ``flotilla.cluster.image_build``: sends what an image is made of, and fetches the image."""

from __future__ import annotations

import os
import shlex
import tempfile
import typing as t

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ..plugin_utils._arguments import read_arguments
from ..plugin_utils._build import build_on_host, run_on_host

# isort: split
from ...src.flotilla.messages.errors import CtlError
from ...src.flotilla.spec.deployment import Build


class ActionModule(ActionBase):
    """The action that DOCUMENTATION of the module describes."""

    _supports_check_mode = True

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        result = super().run(tmp, task_vars)
        action: t.Any = self  # ansible-core's plugins have no annotations
        asked = read_arguments(self)
        name = shlex.quote(asked["name"])
        missing = bool(action._low_level_execute_command(f"docker image inspect {name}")["rc"])
        if self._task.check_mode:
            return {**result, "changed": missing}
        folder = action._make_tmp_path()
        try:
            if missing:
                build_on_host(action, Build(**asked))
            image = action._connection._shell.join_path(folder, "image.tar.gz")
            run_on_host(action, f"docker save {name}", f"docker save {name} | gzip -1 >{shlex.quote(image)}")
            number, archive = tempfile.mkstemp(prefix="flotilla-image-", suffix=".tar.gz")
            os.close(number)
            action._connection.fetch_file(image, archive)
        except CtlError as error:
            raise AnsibleActionFail(f"image_build: {error}") from None
        finally:
            action._remove_tmp_path(folder)
        return {**result, "changed": missing, "archive": archive}
