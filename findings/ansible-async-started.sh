#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# ansible-core 2.19.15 (PyPI). A module that has ended is reported by async_status as not finished when its result has a key "started",
# whatever its value: the file of a job holds the wrapper's marks and then the module's result, and the two are told apart by that key alone.
# It is none of the common return values that modules are told to keep free. A result with "finished" beside it is taken at its word.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/venv"
"$folder/venv/bin/pip" --quiet install ansible-core==2.19.15
cd "$folder"
mkdir library
cat > library/say.py << 'END'
from ansible.module_utils.basic import AnsibleModule
module = AnsibleModule({"keys": {"type": "list", "no_log": False}})
module.exit_json(**dict.fromkeys(module.params["keys"], True))
END
cat > play.yml << 'END'
- hosts: localhost
  gather_facts: false
  tasks:
    - say:
        keys: "{{ item }}"
      loop: [restarted, started, "started,finished"]
      async: 30
      poll: 0
      register: jobs
    - ansible.builtin.wait_for:
        path: "{{ item.results_file }}"
        search_regex: '"invocation"'
        timeout: 30
      loop: "{{ jobs.results }}"
    - ansible.builtin.async_status:
        jid: "{{ item.ansible_job_id }}"
      loop: "{{ jobs.results }}"
      register: ends
    - ansible.builtin.copy:
        content: "{% for one in ends.results %}{{ one.item.item }}: {{ one is finished }}\n{% endfor %}"
        dest: seen
END
ANSIBLE_ASYNC_DIR=$folder/jobs venv/bin/ansible-playbook play.yml > log 2>&1
cat seen
diff seen - << 'END'
restarted: True
started: False
started,finished: True
END
