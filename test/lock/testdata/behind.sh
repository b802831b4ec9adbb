# Runs after the functions of sessions.sh and replica.sh. It lets a replica on 127.0.0.1 fall behind a primary on 127.0.0.2, in
# the current directory, and prints for each situation whether the replica would copy the primary's data again.
set -euo pipefail
export PGHOST=127.0.0.1 PGUSER=postgres PGDATABASE=postgres
# shellcheck disable=SC2034 # those functions use them
config= data=replica MEMBER=replica admin_password= replication_password=

sql() { maintenance psql --no-psqlrc --quiet --no-align --tuples-only --set=ON_ERROR_STOP=1 "$@"; }
on_primary() { sql --host=127.0.0.2 --command="$1" >/dev/null; }
scope() { :; }
patronictl() { decision=clones; }

report() {
	decision=waits
	clone_if_behind 127.0.0.2 2>/dev/null
	echo "$1: $decision"
}

start() { pg_ctl start --silent --pgdata="$1" --log="$1.log" --options="-h $2 -k '' -c fsync=off -c wal_keep_size=1GB"; }

stop() { pg_ctl stop --silent --mode=immediate --pgdata="$1" || true; }

trap 'stop primary; stop replica' EXIT
initdb --no-sync --no-locale --auth=trust --username=postgres --wal-segsize=1 primary >/dev/null
start primary 127.0.0.2
on_primary 'CREATE ROLE replicator LOGIN REPLICATION'
pg_ctl stop --silent --pgdata=primary
touch primary/standby.signal
cp -a primary replica

# The replica stays on timeline 1, because nothing listens where it looks for its primary.
echo "primary_conninfo = 'host=127.0.0.3'" >>replica/postgresql.conf
start replica 127.0.0.1
until [[ $(sql --command='SELECT pg_last_wal_receive_lsn()') ]]; do sleep 0.1; done
start primary 127.0.0.2
on_primary 'SELECT pg_promote()'
fork=$(sql --host=127.0.0.2 --command='SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 9)')
report "just promoted"

on_primary 'CREATE TABLE t (); SELECT pg_switch_wal()'
on_primary 'DROP TABLE t'
mv "primary/pg_wal/00000001$fork" old
report "only the old timeline's file is gone"

mv old "primary/pg_wal/00000001$fork"
rm "primary/pg_wal/00000002$fork"
report "only the old timeline's file is left"
