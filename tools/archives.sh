#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# make archives: builds what a release consists of in dist/, and installs and tries each outside the clone. It uploads nothing.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
dist=$PWD/dist version=$(sed -n 's/^version: //p' galaxy.yml) folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

ansible-galaxy collection build --force --output-path "$dist" >/dev/null
cd "$folder"
export ANSIBLE_COLLECTIONS_PATH=$folder ANSIBLE_COLLECTIONS_SCAN_SYS_PATH=false
ansible-galaxy collection install "$dist/flotilla-cluster-$version.tar.gz" >/dev/null
collection=$folder/ansible_collections/flotilla/cluster
ansible-playbook --inventory "$collection/examples/inventory/hosts.yml" --syntax-check flotilla.cluster.site >/dev/null
echo "dist/flotilla-cluster-$version.tar.gz"

uv build --quiet --out-dir "$dist" "$collection/src"
for archive in "flotilla_fleet-$version.tar.gz" "flotilla_fleet-$version-py3-none-any.whl"; do
    uv venv --quiet "$archive.venv"
    uv pip install --quiet --python "$archive.venv/bin/python" "$dist/$archive"
    [[ $("$archive.venv/bin/flotilla" --version) == *"$version"* ]]
    "$archive.venv/bin/flotilla" --file "$collection/examples/hello/compose.yaml" config >/dev/null
    "$archive.venv/bin/fleetctl" check "$collection/examples/units/" >/dev/null
    echo "dist/$archive"
done
