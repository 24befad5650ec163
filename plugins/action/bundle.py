# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The action of ``flotilla.cluster.bundle``; its options are documented there."""

from __future__ import annotations

import os
import shlex
import typing as t
from pathlib import Path

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ..module_utils._common.etcd_versions import minor_of
from ..module_utils._common.layout import BUNDLE, BUNDLE_PYTHON, BUNDLES
from ..plugin_utils import _bundle
from ..plugin_utils._arguments import read_arguments
from ..plugin_utils._variables import FOLDER

#: Bytes that stay free on the host, for etcd and the journal.
RESERVE = 256 << 20
_MARK = "flotilla-bundle"
# One line behind a mark, as a login may print a banner.
PROBE = f"""\
free=$(df -Pk {BUNDLES} /opt/. / 2>/dev/null | awk 'NR == 2 {{ print $4 }}')
current=$(test -d {BUNDLE} && readlink {BUNDLE} || echo -)
program={BUNDLE}/bin/etcd
etcd=$(grep -qsF $program /etc/systemd/system/etcd.service && $program --version | awk '{{ print $3; exit }}')
echo {_MARK} "$(uname -m)" "$(id -u)" "$free" "$current" "${{etcd:--}}" $(ls {BUNDLES} 2>/dev/null)
"""


class Present(t.NamedTuple):
    """What a host has. ``free`` is in bytes; ``current`` is "" without a bundle.

    :ivar etcd: the version of the bundle's etcd, if the host's member runs that; else ""
    """

    architecture: str
    user_id: int
    free: int
    current: str
    etcd: str
    versions: list[str]


def read_probe(text: str) -> Present:
    """Raises ValueError for an answer that is not the probe's."""
    _mark, architecture, user, free, current, etcd, *versions = text[text.index(_MARK) :].splitlines()[0].split()
    return Present(architecture, int(user), 1024 * int(free), current.strip("-"), etcd.strip("-"), versions)


def refusal(present: Present, archive: str, manifest: _bundle.Manifest, size: int) -> str:
    """Return why a host cannot get an archive of so many bytes, or "". Pure."""
    if present.user_id:
        return f"it takes root, not user {present.user_id}: set ansible_become: true"
    if manifest.architecture != present.architecture:
        other = _bundle.archive_name(present.architecture)
        return f"it is for {manifest.architecture}, and the host is {present.architecture}: give {other}, or its folder"
    # a crash would start the new program, before any play has checked that the member can go to that version
    if present.etcd and minor_of(coming := manifest.packages.get("etcd-server", "")) != minor_of(present.etcd):
        return (
            f"it has etcd {coming}, and the host's member runs the {present.etcd} of its present bundle: first run"
            " etcd_upgrade.yml with that bundle and -e etcd_source=release, after which etcd no longer depends on it"
        )
    if manifest.version in present.versions:
        return ""
    if size != manifest.size:
        return f"{archive} has {size} bytes, not {manifest.size}: it is missing or cut short; get it again"
    if present.free < (needed := manifest.size + manifest.unpacked + RESERVE):
        return f"the host has {present.free >> 20} MiB free for {BUNDLES}, and needs {needed >> 20}: make room"
    return ""


class ActionModule(ActionBase):
    """The action."""

    TRANSFERS_FILES = False
    _supports_check_mode = True

    def run(self, tmp: t.Any = None, task_vars: t.Any = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes. Raises AnsibleActionFail with one sentence."""
        action: t.Any = self  # ansible-core's plugins have no annotations
        super().run(tmp, task_vars)
        params = read_arguments(self)
        if not params["src"]:
            return {"changed": False}
        interpreter = action._templar.template(task_vars.get("ansible_python_interpreter", ""))
        try:
            if interpreter != BUNDLE_PYTHON:
                raise ValueError(f"modules would not use its Python: set ansible_python_interpreter: {BUNDLE_PYTHON}")
            present = read_probe(self._sh(PROBE))
            archive, manifest = _bundle.find(params["src"], _bundle.archive_name(present.architecture))
            changed = present.current != manifest.version
            size = os.path.getsize(archive) if os.path.exists(archive) else 0
            if why := refusal(present, archive, manifest, size) * changed:
                raise ValueError(why)
            if action._task.check_mode and not present.current:
                command = f"ansible -i INVENTORY all -m flotilla.cluster.bundle -a src={shlex.quote(params['src'])}"
                raise ValueError(f"check mode needs its Python on the host: install only the bundle with {command}")
            if changed and not action._task.check_mode:
                self._install(archive, manifest, manifest.version not in present.versions)
        except ValueError as error:
            raise AnsibleActionFail(f"The bundle was not installed, and the host keeps what it has: {error}") from None
        return {
            "changed": changed,
            "version": manifest.version,
            "diff": {"before": {"version": present.current}, "after": {"version": manifest.version}},
        }

    def _install(self, archive: str, manifest: _bundle.Manifest, sends: bool) -> None:
        action: t.Any = self
        script = Path(FOLDER, "bootstrap/files/install-bundle.sh").read_text(encoding="utf-8")
        try:
            remote = action._connection._shell.join_path(action._make_tmp_path(), "bundle.tar.gz")
            if sends:
                action._transfer_file(archive, remote)
            self._sh(script, BUNDLES, manifest.sha256, remote)
        finally:
            action._remove_tmp_path(action._connection._shell.tmpdir)

    def _sh(self, script: str, *arguments: str) -> str:
        """Return what a script prints. Raises ValueError with what it has said if it fails."""
        action: t.Any = self
        done = action._low_level_execute_command(
            shlex.join(["sh", "-c", script, "sh", *arguments]), executable="/bin/sh"
        )
        if done.get("rc"):
            lines = f"{done.get('stdout')}\n{done.get('stderr')}".splitlines()
            raise ValueError(" ".join(one for one in lines if one.strip() and "onnection to " not in one)[-500:])
        return str(done.get("stdout", ""))
