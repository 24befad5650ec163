# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""ansible-playbook for tests, which keeps what each play would make anew: bytecode, templates and packed modules.

Ansible compiles a collection's plugins in every play, packs each module again, and has hosts compile it in every call.
Molecule, the guide, tests/releases, tests/upgrade and the benchmarks run Ansible as users do.
"""

import functools
import gc
import hashlib
import os
import runpy
import shutil
import sys
import time
from pathlib import Path

CACHE = Path("~/.cache/flotilla/warm-ansible").expanduser()
BYTECODE = Path(__file__).with_name("bytecode_cache.py")
#: Stands near the top of Ansible's wrapper of a module, before all that a user has written.
MARK = b"\n_ANSIBALLZ_WRAPPER = True"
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


def hash_sources(*folders):
    """Return a name that changes with any source in these folders, and with Python."""
    digest = hashlib.sha256(sys.version.encode())
    for folder in folders:
        for place, _folders, names in sorted(os.walk(folder)):
            for path in sorted(os.path.join(place, name) for name in names if name.endswith(".py")):
                # ctime, as an archive sets a file's other times
                digest.update(f"{path} {os.lstat(path).st_ctime_ns}\n".encode())
    return digest.hexdigest()[:32]


def keep_modules(folder, builtin):
    """Share packed modules with other plays, unless this one brings module_utils in place of Ansible's."""
    from ansible import constants
    from ansible.plugins.loader import module_utils_loader

    paths = [Path(path) for path in module_utils_loader.print_paths().split(os.pathsep) if os.path.isdir(path)]
    of_play = Path(constants.DEFAULT_LOCAL_TMP, "ansiballz_cache")
    if all(path.resolve().is_relative_to(builtin) for path in paths) and not of_play.exists():
        of_play.symlink_to(folder)


def keep_templates(folder):
    """Give Jinja's cache to the collection's environments. Those of Ansible are of a subclass."""
    import jinja2

    initialize = jinja2.Environment.__init__

    def initialize_with_cache(environment, *arguments, **options):
        initialize(environment, *arguments, **options)
        if type(environment) is jinja2.Environment:
            environment.bytecode_cache = jinja2.FileSystemBytecodeCache(str(folder), f"{jinja2.__version__}-%s.jinja")

    jinja2.Environment.__init__ = initialize_with_cache


def keep_bytecode_on_hosts():
    from ansible.plugins.action import ActionBase

    program = f"{BYTECODE.read_text()}\ninstall()"
    prelude = f"\nexec({program!r}, {{'__name__': '_prelude'}})".encode()
    execute = ActionBase._low_level_execute_command

    def execute_with_prelude(action, *arguments, **options):
        if options.get("in_data"):  # with pipelining
            options["in_data"] = options["in_data"].replace(MARK, prelude + MARK, 1)
        return execute(action, *arguments, **options)

    ActionBase._low_level_execute_command = execute_with_prelude


def keep_for_collection():
    import ansible.module_utils
    from ansible_collections.flotilla.cluster import plugins

    builtin = Path(ansible.module_utils.__path__[0]).resolve()
    folder = open_cache(hash_sources(Path(plugins.__path__[0]).resolve(), builtin))
    keep_modules(folder, builtin)
    keep_templates(folder)
    keep_bytecode_on_hosts()


def main():
    gc.set_threshold(500_000)  # most objects are modules and plays, which stay
    from ansible.cli import playbook
    from ansible.executor.task_queue_manager import TaskQueueManager

    keep_plugins_compiled()
    # Only when a play begins can the collection be imported.
    run, before_first_play = TaskQueueManager.run, functools.cache(keep_for_collection)
    TaskQueueManager.run = lambda manager, play: (before_first_play(), run(manager, play))[1]
    playbook.main(["ansible-playbook", *sys.argv[1:]])


if __name__ == "__main__":
    main()
