#!/usr/bin/env bash
# Makes .venv from requirements/dev.txt (pinned, with hashes) and the links by which Ansible finds this checkout as
# flotilla.cluster. Does nothing, in milliseconds, when both are there already. Run by `make venv`.
#
# A .venv that was left half-made, was moved, or whose Python has gone or is another than .python-version says, is made again;
# one made from an older lock is brought to the new one in place, so that a program that runs from it keeps its files.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
cd "$root"
venv=$root/.venv
lock=requirements/dev.txt
stamp=$venv/.stamp
version=$(<.python-version)

say() { printf 'venv: %s\n' "$*" >&2; }
die() {
    say "$*"
    exit 1
}

lock_hash() { sha256sum "$lock" | cut -d' ' -f1; }

# The stamp is written last. Its first line is the folder, as programs in bin/ know only that one.
made() { [[ -f $stamp && $(head -n1 "$stamp") == "$venv" ]] && probe "$venv/bin/python" >/dev/null; }
current() { made && [[ $(tail -n1 "$stamp") == "$(lock_hash)" ]]; }

link_to_root() {
    local link=$1/flotilla/cluster target=$2
    [[ $(readlink "$link" 2>/dev/null) == "$target" ]] && return
    mkdir -p "${link%/*}"
    # replaced in one step, so that a running program never finds it missing
    ln -sfn "$target" "$link.$$"
    mv -fT "$link.$$" "$link"
}

# ansible.cfg names .collections, which wins over copies that are installed elsewhere. Ansible reads that file only in the
# folder it is called from, and only where not everybody may write: beside the collections of .venv it finds this one always.
link_collection() {
    local installed
    link_to_root .collections/ansible_collections ../../..
    for installed in .venv/lib/python3.*/site-packages/ansible_collections; do
        if [[ -d $installed ]]; then link_to_root "$installed" ../../../../../..; fi
    done
}

write_command() {
    local text="#!$venv/bin/python
import sys
sys.path[0] = '$root/tools'
from local_flotilla import main
main()"
    [[ $(cat "$venv/bin/flotilla" 2>/dev/null) == "$text" ]] && return
    printf '%s\n' "$text" >"$venv/bin/flotilla"
    chmod +x "$venv/bin/flotilla"
}

# Every command of ansible-core would begin with two lines about an import of its own: findings/ansible-dsa-warning.sh.
hide_dsa_warning() {
    local packages=$venv/lib/python$version/site-packages
    [[ -f $packages/flotilla-warnings.pth ]] && return
    echo 'import warnings; warnings.filterwarnings("ignore", "DSA is deprecated", module="ansible[.]")' \
        >"$packages/flotilla-warnings.pth"
}

# Prints the real executable behind a command, if that runs and has our version. A shim of a version manager
# may be in PATH and yet not run, while the Python it stands for lies elsewhere: each candidate is started. The Python
# of a virtual environment, this one perhaps, stands for the one it was made from.
probe() {
    "$1" -c 'import sys; "%d.%d" % sys.version_info[:2] == sys.argv[1] or sys.exit(1); print(sys._base_executable)' \
        "$version" 2>/dev/null
}

find_python() {
    local folder folders=()
    IFS=: read -ra folders <<<"$PATH"
    folders+=(/usr/bin /usr/local/bin "$HOME/.local/bin" "${PYENV_ROOT:-$HOME/.pyenv}"/versions/*/bin)
    for folder in "${folders[@]}"; do
        [[ -x $folder/python$version ]] && probe "$folder/python$version" && return
    done
    die "found no python$version in PATH, /usr/bin, /usr/local/bin, ~/.local/bin or pyenv's versions; install it," \
        "for example with: uv python install $version"
}

# The lines of the lock that pin uv, hashes included: the one package that pip itself installs.
uv_pin() { awk '/^uv==/ {found = 1} found {print} found && !/\\$/ {exit}' "$lock"; }

make_new() {
    local python
    python=$(find_python)
    say "making .venv with $("$python" --version) ($python)"
    rm -rf "$venv"
    "$python" -m venv "$venv"
}

install_lock() {
    local pin=$venv/uv-pin.txt pip=("$venv/bin/python" -m pip --disable-pip-version-check --no-input)
    say "installing what $lock pins; some 90 MB to fetch when nothing is cached"
    uv_pin >"$pin"
    if [[ ! -x $venv/bin/uv ]]; then
        "${pip[@]}" install --quiet --require-hashes -r "$pin" || say "uv cannot be had here"
    fi
    # uv keeps its own settings for an index or a proxy, so what pip can reach may be out of its reach
    if ! { [[ -x $venv/bin/uv ]] &&
        "$venv/bin/uv" pip sync --quiet --python "$venv/bin/python" --require-hashes "$lock"; }; then
        say "uv did not do it; the same with pip, which takes half a minute"
        [[ -x $venv/bin/pip ]] || "$venv/bin/python" -m ensurepip >/dev/null
        "${pip[@]}" install --quiet --no-compile --require-hashes -r "$lock"
    fi
}

link_collection
current && write_command && hide_dsa_warning && exit 0

exec 9>"$root/.venv.lock"
flock --nonblock 9 || {
    say "waiting for another run that is making .venv"
    flock 9
}
current && exit 0

started=$SECONDS
if made; then
    say "$lock has changed; bringing .venv up to it"
    rm -f "$stamp"
else
    make_new
fi
install_lock
link_collection
write_command
hide_dsa_warning
printf '%s\n%s\n' "$venv" "$(lock_hash)" >"$stamp"
ansible=$("$venv/bin/ansible" --version)
say "ready in $((SECONDS - started)) s: ${ansible%%$'\n'*}"
