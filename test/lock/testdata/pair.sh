# Runs after the functions of sessions.sh and replica.sh, and before a scenario. It creates the data of a primary in the current
# directory. A scenario runs the primary on 127.0.0.2, and the replica on 127.0.0.1.
set -euo pipefail
export PGHOST=127.0.0.1 PGUSER=postgres PGDATABASE=postgres
# shellcheck disable=SC2034 # those functions use them
config= data=replica MEMBER=replica admin_password= replication_password=

sql() { maintenance psql --no-psqlrc --quiet --no-align --tuples-only --set=ON_ERROR_STOP=1 "$@"; }
on_primary() { sql --host=127.0.0.2 --command="$1" >/dev/null; }

# start DATA ADDRESS [OPTION...]
start() { pg_ctl start --silent --pgdata="$1" --log="$1.log" --options="-h $2 -k '' -c fsync=off -c wal_keep_size=1GB" "${@:3}"; }

stop() { pg_ctl stop --silent --mode=immediate --pgdata="$1" || true; }

trap 'stop primary; stop replica' EXIT
initdb --no-sync --no-locale --auth=trust --username=postgres --wal-segsize=1 --data-checksums primary >/dev/null
