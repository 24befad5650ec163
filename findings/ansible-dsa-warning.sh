#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# ansible-core 2.22.1 with cryptography 51.0.1 (PyPI). Its client of ssh-agent imports the classes of DSA, so every command begins with
# a warning on standard error, also where no DSA key is in use. Ansible's setting deprecation_warnings does not hide it; Python's does.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv venv
venv/bin/pip --quiet install ansible-core==2.22.1 cryptography==51.0.1

ANSIBLE_DEPRECATION_WARNINGS=false venv/bin/ansible --version > /dev/null 2> said
grep 'CryptographyDeprecationWarning: DSA is deprecated' said
PYTHONWARNINGS='ignore:DSA is deprecated' venv/bin/ansible --version > /dev/null 2> said
test ! -s said
