# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The shell scripts that run in the container of a PostgreSQL server: for ``dump: postgres``, and for its log."""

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
#: Prints the user's name and the password, on a line each.
PRINT_LOGIN = (
    _CONNECT
    + """printf '%s\\n' "$PGUSER" "$PGPASSWORD"
"""
)
#: Prints as JSON what decides whether the server can stream.
DESCRIBE = (
    _CONNECT
    + """sql -c "SELECT json_build_object(
    'settings', (SELECT json_object_agg(name, reset_val) FROM pg_settings WHERE name IN ('server_version_num',
        'config_file', 'data_directory', 'unix_socket_directories', 'port', 'wal_level', 'max_wal_senders',
        'synchronous_standby_names')),
    'is_replica', pg_is_in_recovery(),
    'is_overridden', EXISTS(SELECT FROM pg_settings WHERE name = 'synchronous_standby_names'
        AND (source = 'command line' OR sourcefile LIKE '%/postgresql.auto.conf')),
    'commit_modes', ARRAY(SELECT current_setting('synchronous_commit')
        UNION SELECT lower(split_part(setting, '=', 2)) FROM pg_db_role_setting, unnest(setconfig) setting
        WHERE setting LIKE 'synchronous_commit=%'))"
"""
)
#: Appends the line $2 to the file $1 unless it has it, and has that on the disk.
ADD_LINE = """set -e; grep -qxF -- "$2" "$1" || printf '\\n%s\\n' "$2" >>"$1"; sync "$1"
"""
_AWAIT = (
    _CONNECT
    + """export PGOPTIONS='-c statement_timeout=0'
await() {
    for _ in $(seq 300); do
        found=$(sql -c "SELECT bool_or($2) FROM pg_stat_replication WHERE application_name = '$1'")
        case $found in t) return ;; '') echo 'its receiver is not connected' >&2; exit 1 ;; esac
        sleep 0.1
    done
    echo "$3" >&2; exit 1
}
"""
)
#: Prints how far the server's log is on its disk.
PRINT_POSITION = _CONNECT + "sql -c 'SELECT pg_current_wal_flush_lsn()'"
#: Ends with 0 when the receiver named $1 has all earlier commits.
CONFIRM_RECEIVED = (
    _AWAIT
    + """position=$(sql -c 'SELECT pg_current_wal_flush_lsn()')
await "$1" "coalesce(write_lsn >= '$position', false)" 'its receiver does not catch up'
"""
)
# No commit waits until the checkpointer has read the settings, whatever sync_state says. It does so between two
# checkpoints. Commits from before that are on the primary's disk, so the receiver has them once it has got that far.
#: Ends with 0 when commits wait for the receiver named $1, and that has all earlier ones.
CONFIRM_WAITING = (
    _AWAIT
    + """await "$1" "sync_state = 'sync'" 'it does not take the setting synchronous_standby_names'
sql -c CHECKPOINT -c CHECKPOINT
position=$(sql -c 'SELECT pg_current_wal_flush_lsn()')
await "$1" "sync_state = 'sync' AND flush_lsn >= '$position'" 'its receiver does not catch up'
"""
)
NOT_READY = "it does not accept connections"
# psql hashes the password, so no log or statistic of the server has it. Like initdb it takes the first line.
#: Gives POSTGRES_USER the container's password. Its input has, on a line each, others that the socket may ask for.
SET_PASSWORD = (
    """command -v postgres >/dev/null || [ -e "${PGDATA:-}/PG_VERSION" ] || exit 0
"""
    + _CONNECT
    + f"""[ -n "${{POSTGRES_PASSWORD:-}}" ] || exit 0
export PGUSER="${{POSTGRES_USER:-postgres}}" PGPASSWORD="$POSTGRES_PASSWORD"
pg_isready --quiet || {{ echo '{NOT_READY}' >&2; exit 1; }}
until is_replica=$(sql -c 'SELECT pg_is_in_recovery()' </dev/null); do
    IFS= read -r PGPASSWORD || exit 1
done
[ "$is_replica" = f ] || exit 0
line=$(printf '%s\\n' "$POSTGRES_PASSWORD" | head -n 1)
printf '%s\\n' "$line" "$line" | sql -c '\\password'
"""
)
