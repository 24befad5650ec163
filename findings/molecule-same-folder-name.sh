#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

#
# molecule 26.10.0 (PyPI) with ansible-core 2.19.14. Molecule keeps the state of a scenario in a folder that it names after the last part
# of the project's path. Two projects such as a/infra and b/infra therefore share it: after "molecule create" in the first, the same
# command in the second says "Skipping, instances already created", runs no playbook and ends with 0.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv venv
venv/bin/pip --quiet install molecule==26.10.0 ansible-core==2.19.14
export PATH="$folder/venv/bin:$PATH" ANSIBLE_HOME="$folder/home" NO_COLOR=1

for project in a/infra b/infra; do
  mkdir -p "$project/molecule/default"
  printf 'prerun: false\nscenario: {create_sequence: [create]}\n' > "$project/molecule/default/molecule.yml"
  echo '[{hosts: localhost, gather_facts: false, tasks: [command: touch created]}]' > "$project/molecule/default/create.yml"
  (cd "$project" && molecule create) > log 2>&1
done
grep -o 'Skipping, instances already created' log | sort -u
echo ./*/infra/molecule/default/created | tee seen
diff seen - <<< ./a/infra/molecule/default/created
