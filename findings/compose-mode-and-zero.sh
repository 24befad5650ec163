#!/usr/bin/env bash
# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
#
# docker-compose 2.26.1 (Debian 13). The mode of a secret is octal without quotes and decimal with them, in silence: "0400", which is
# to let the owner alone read, becomes 0620, which lets the group write. And "config" drops a limit of 0, so that "no core files"
# comes out as a limit without a value.
#   mode: 0400          ->   256
#   mode: "0400"        ->   400
#   ulimits: {core: 0}  ->   {"core": {}}
set -euo pipefail
# shellcheck source=/dev/null
. "$(dirname "$0")/debian.bash"
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
debian13 docker-compose=2.26.1

touch word
cat > compose.yaml << 'END'
name: app
services:
  app:
    image: app:1
    ulimits: {core: 0}
    secrets:
      - {source: word, target: plain, mode: 0400}
      - {source: word, target: quoted, mode: "0400"}
secrets:
  word: {file: word}
END
"$(find programs -type f -name docker-compose -perm -u+x)" config --format json | python3 -c '
import json, sys
app = json.load(sys.stdin)["services"]["app"]
print(*(secret["mode"] for secret in app["secrets"]), json.dumps(app["ulimits"]))' | tee said
diff said - <<< '256 400 {"core": {}}'
