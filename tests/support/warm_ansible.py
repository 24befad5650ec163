# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""ansible-playbook for tests, which keeps what each play would make anew: bytecode, and packed modules.

Ansible compiles a collection's plugins in every play, packs each module again, and has hosts compile it in every call.
Molecule, the guide, tests/releases, tests/upgrade and the benchmarks run Ansible as users do.
"""

import functools
import gc
import runpy
import shutil
import sys
import time
from pathlib import Path

CACHE = Path("~/.cache/flotilla/warm-ansible").expanduser()
BYTECODE = Path(__file__).resolve().parents[2] / "plugins/module_utils/_bytecode.py"
#: Not the collection's own folder, which must be missing on a host that was only looked at.
ON_HOSTS = "/run/test-bytecode"
UNUSED_SECONDS = 86400


def open_cache(name):
    """Return a folder of the cache, and remove those that are no longer used."""
    (folder := CACHE / name).mkdir(parents=True, exist_ok=True)
    folder.touch()
    for old in CACHE.iterdir():
        if old.stat().st_mtime < time.time() - UNUSED_SECONDS:
            shutil.rmtree(old, ignore_errors=True)
    return folder


def keep_plugins_compiled():
    from ansible.utils.collection_loader import _collection_finder

    compiled, folder = runpy.run_path(str(BYTECODE))["compiled"], str(open_cache("plugins"))
    _collection_finder.compile = lambda source, filename, **_options: compiled(source, filename, folder)


def keep_modules():
    """Share packed modules with other plays, unless this one brings module_utils, and let hosts keep their bytecode."""
    from ansible.plugins.action import ActionBase
    from ansible_collections.flotilla.cluster.plugins.plugin_utils import _cache, _private

    if (of_play := _private.packed_modules(_cache.ANSIBLE)) and not of_play.exists():
        of_play.symlink_to(open_cache(_cache.VERSION))
    prelude = f"{BYTECODE.read_text()}\ninstall(True, {_private.PAYLOAD!r}, {ON_HOSTS!r})"
    execute = ActionBase._low_level_execute_command

    def execute_with_prelude(action, *arguments, **options):
        if options.get("in_data") and not isinstance(action, _cache.CachedAction):
            options["in_data"] = _private.with_prelude(options["in_data"], prelude)
        return execute(action, *arguments, **options)

    ActionBase._low_level_execute_command = execute_with_prelude


def main():
    gc.set_threshold(500_000)  # most objects are modules and plays, which stay
    from ansible.cli import playbook
    from ansible.executor.task_queue_manager import TaskQueueManager

    keep_plugins_compiled()
    # Only when a play begins can the collection be imported.
    run, before_first_play = TaskQueueManager.run, functools.cache(keep_modules)
    TaskQueueManager.run = lambda manager, play: (before_first_play(), run(manager, play))[1]
    playbook.main(["ansible-playbook", *sys.argv[1:]])


if __name__ == "__main__":
    main()
