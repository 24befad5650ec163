# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The major versions of PostgreSQL's data and images, and the scripts that take data to a later one.

That is done by ``pg_dumpall``, as ``pg_upgrade`` needs both versions in one image, and keeps indexes that another C
library would sort differently. The two scripts run at the same time, each in its image, and share a folder.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from ...messages.database_calls import ServerImage

_NEEDED_SETTING = re.compile(r"(?:--|-c)?((?:shared.preload.libraries|max.locks.per.transaction|\w+\.\w+)=.*)")
# Their arguments are the shared folder, the data directory, and then options for the server.
_BEGIN = r"""set -e
fail() { echo "error: $1" >&2; exit 1; }
shared=$1 data=$2
shift 2
export PGHOST="$shared"
set -- -D "$data" "$@" -c data_directory="$data" -c hba_file="$shared/hba" -c unix_socket_directories="$shared" \
    -c listen_addresses= -c ssl=off -c archive_mode=off -c synchronous_standby_names= -c logging_collector=off \
    -c log_destination=stderr -c shared_buffers=128MB -c huge_pages=off -c max_logical_replication_workers=0 \
    -c fsync=off -c full_page_writes=off -c default_transaction_read_only=off
start() {
    postgres "$@" -p "$PGPORT" </dev/null >"$shared/$PGPORT.log" 2>&1 &
    server=$!
    trap 'kill -INT "$server" 2>/dev/null && wait "$server"' EXIT
    until pg_isready --quiet --dbname=template1; do
        kill -0 "$server" 2>/dev/null || { cat "$shared/$PGPORT.log" >&2; exit 1; }
        sleep 0.2
    done
}
"""
#: Serves a copy of the old data: it prints a line once it does, and ends with its input.
SERVE_OLD = (
    _BEGIN
    + r"""rm -f "$data/postmaster.pid"
echo 'local all all trust' >"$shared/hba"
echo "COPY (SELECT rolname FROM pg_authid WHERE oid = 10) TO '$shared/user'" | postgres --single "$@" template1 >&2
printf '%s\n' "$data" >"$shared/old"
PGUSER=$(cat "$shared/user")
export PGUSER PGPORT=5432
start "$@"
echo ready
cat >/dev/null
"""
)
#: Makes a data directory with all that the old server has, and with its settings.
LOAD_NEW = (
    _BEGIN
    + r"""old=$(cat "$shared/old") PGUSER=$(cat "$shared/user")
export PGUSER PGPORT=5433 PGOPTIONS='-c statement_timeout=0 -c client_min_messages=error'
ask() { psql --no-psqlrc -qAt --set=ON_ERROR_STOP=1 --port=5432 --dbname=template1 -c "$1"; }
case $(ask 'SHOW shared_preload_libraries') in
    *timescaledb* | *citus*) fail 'a dump does not carry TimescaleDB or Citus over: upgrade as its makers say' ;;
esac
closed=$(ask "SELECT min(datname::text) FROM pg_database WHERE NOT datallowconn AND datname <> 'template0'")
[ -z "$closed" ] || fail "the database $closed allows no connections, and would be left out: allow them, or drop it"
# a dump has the locale of each database but this one
options=$(ask "SELECT concat_ws(' ', '--encoding=' || pg_encoding_to_char(encoding), '--lc-collate=' || datcollate,
    '--lc-ctype=' || datctype, CASE known->>'datlocprovider' WHEN 'i' THEN '--locale-provider=icu --icu-locale='
    WHEN 'b' THEN '--locale-provider=builtin --builtin-locale=' END
    || coalesce(known->>'datlocale', known->>'daticulocale'),
    CASE current_setting('data_checksums') WHEN 'on' THEN '--data-checksums' END)
    FROM pg_database own, to_jsonb(own) known ORDER BY datname <> 'postgres', datname <> 'template1' LIMIT 1")
mkdir -p "$data"
initdb --no-sync --auth=trust --username="$PGUSER" $options "$data" >/dev/null
for entry in "$old"/*; do
    case ${entry##*/} in
        postgresql.conf | postgresql.auto.conf | pg_hba.conf | pg_ident.conf) cp -a "$entry" "$data" ;;
        pg_* | postmaster.* | backup_* | tablespace_map* | current_logfiles | lost+found) ;;
        *) [ -e "$data/${entry##*/}" ] || cp -a "$entry" "$data" ;;
    esac
done
start "$@"
# Minor releases such as 15.20 note pg_attver beside columns. 18.6 would dump that, and refuse to load it.
ask 'SELECT datname FROM pg_database WHERE datallowconn' | while IFS= read -r name; do
    PGDATABASE=$name psql --no-psqlrc --quiet --port=5432 -c 'SET default_transaction_read_only = off' -c "
        UPDATE pg_catalog.pg_attribute SET attoptions = (SELECT array_agg(own) FROM unnest(attoptions) own
        WHERE own NOT LIKE 'pg_attver=%') WHERE attoptions::text LIKE '%pg_attver=%'"
done
# initdb has made this role, so only its line is left out
made=$(ask "SELECT 'CREATE ROLE \"' || replace(current_user, '\"', '\"\"') || '\";'")
{ pg_dumpall --port=5432 --quote-all-identifiers && : >"$shared/dumped"; } | {
    while IFS= read -r line && [ "$line" != "$made" ]; do printf '%s\n' "$line"; done
    cat
} | psql --no-psqlrc --quiet --set=ON_ERROR_STOP=1 --dbname=postgres >/dev/null
[ -e "$shared/dumped" ] || fail 'the dump has broken off'
vacuumdb --quiet --all --analyze-only
trap - EXIT
kill -INT "$server"
wait "$server"
"""
)


def describe_image(variables: Mapping[str, str]) -> ServerImage | None:
    """Return what an image with these variables runs, if it says so as the official one does."""
    major = variables.get("PG_MAJOR", "")
    return ServerImage(int(major), variables.get("PGDATA", "")) if major.isdecimal() else None


def read_major(data: Path) -> int:
    """Return the version of a data directory; 0 if it is none, is older than 10, or lies behind a link."""
    if (file := data / "PG_VERSION").resolve() != file or not file.is_file():
        return 0
    with file.open("rb") as opened:
        return int(text) if (text := opened.read(8).strip()).isdigit() else 0


def find_obstacle(data: Path) -> str:
    """Return why a data directory cannot be converted, with the fix; else ""."""
    if (data / "pg_wal").is_symlink():
        return "its pg_wal is a link: move that into its data directory"
    return "it has tablespaces: move their tables, and drop them" if any((data / "pg_tblspc").glob("*")) else ""


def choose_options(command: Sequence[str]) -> list[str]:
    """Return those options of a service's command without which a dump may not be made or loaded."""
    return [f"--{match[1]}" for word in command if (match := _NEEDED_SETTING.fullmatch(word))]


def find_reason(errors: str) -> str:
    """Return the line of a script's errors that says most."""
    lines = errors.strip().splitlines() or ["it has ended without a word"]
    return next((line for line in lines if re.search("error:|ERROR:|FATAL:|PANIC:|unrecognized", line)), lines[-1])
