#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# ansible-core 2.21.5 (PyPI; needs Python 3.12). In a loop with `delegate_to: "{{ item }}"`, an item inherits the connection of the item
# before it, unless its host has the variable ansible_connection. After a local host, the command for an ordinary ssh host therefore runs
# on the controller, and is reported as "changed: [localhost -> remote]". Nothing listens on that host's port: alone, it is unreachable.
# Seen: "alone: unreachable" and "after a local host: ran on the controller".
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/tools"
"$folder/tools/bin/pip" --quiet install uv
cd "$folder"
if command -v pyenv > /dev/null; then PATH=$(printf '%s:' "$(pyenv root)"/versions/*/bin)$PATH; fi
tools/bin/uv --quiet venv --python '>=3.12' venv
tools/bin/uv --quiet pip install --python venv ansible-core==2.21.5
echo "remote ansible_host=127.0.0.1 ansible_port=1 ansible_python_interpreter=$folder/venv/bin/python" > hosts
cat > play.yml << 'END'
- hosts: localhost
  gather_facts: false
  tasks:
    - ansible.builtin.command: touch {{ playbook_dir }}/ran-{{ item }}
      delegate_to: "{{ item }}"
      loop: "{{ targets.split(',') }}"
END
outcome() {
    venv/bin/ansible-playbook -i hosts play.yml -e "targets=$1" > log 2>&1 < /dev/null || true
    if [ -e ran-remote ]; then echo 'ran on the controller'; else grep -o -m 1 '"unreachable": true' log | cut -d '"' -f 2; fi
}
{
    echo "alone: $(outcome remote)"
    echo "after a local host: $(outcome localhost,remote)"
} | tee seen
diff seen - <<< $'alone: unreachable\nafter a local host: ran on the controller'
