# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The shell scripts of ``dump: postgres``, which run in the database's container."""

from __future__ import annotations

# The variables are those of the official image. A server's socket tells its port, however that was set.
_CONNECT = """set -e
[ -z "${POSTGRES_USER_FILE:-}" ] || POSTGRES_USER=$(cat "$POSTGRES_USER_FILE")
[ -z "${POSTGRES_PASSWORD_FILE:-}" ] || POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
export PGUSER="${PGUSER:-${POSTGRES_USER:-postgres}}" PGPASSWORD="${PGPASSWORD:-${POSTGRES_PASSWORD:-}}"
# without that file the usual sockets are tried
noted() { sed -n "$1p" "${PGDATA:-}/postmaster.pid" 2>/dev/null || :; }
for socket in "$(noted 5)/.s.PGSQL.$(noted 4)" /var/run/postgresql/.s.PGSQL.* /tmp/.s.PGSQL.*; do
    if [ -S "$socket" ]; then export PGHOST="${PGHOST:-${socket%/*}}" PGPORT="${PGPORT:-${socket##*.}}"; break; fi
done
sql() { psql --no-psqlrc --no-password -qAt --set=ON_ERROR_STOP=1 --dbname=postgres "$@"; }
"""
#: Prints the server's data directory, and then the folder of each tablespace outside it, on a line each.
LIST_FOLDERS = (
    _CONNECT
    + """folders=$(sql -c "SHOW data_directory" \\
    -c "SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%'")
echo "$folders" | while read -r folder; do cd "$folder" 2>/dev/null && pwd -P || echo "$folder"; done"""
)
# An archive on standard output gets its log at the end. The slot keeps that log until then, and ends with the session.
DUMP = (
    _CONNECT
    + """sql -c "SELECT pg_create_physical_replication_slot('flotilla_' || pg_backend_pid(), true, true)" \\
    -c "\\copy (SELECT 1 WHERE false) TO PROGRAM 'pg_basebackup -w -D - -Ft -X fetch -c fast >&3'" 3>&1 >/dev/null"""
)
