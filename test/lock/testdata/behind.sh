# Runs after pair.sh. It lets the replica fall behind, and prints for each situation whether it would copy the primary's data
# again.
scope() { :; }
patronictl() { decision=clones; }

report() {
	decision=waits
	clone_if_behind 127.0.0.2 2>/dev/null
	echo "$1: $decision"
}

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
