# Runs after pair.sh. It rewinds a former primary just after the new one has switched to another segment, and prints whether the
# replica takes connections.
link_tags() { :; }
ask_primary() { sql --host=127.0.0.2 --command="$1"; }

printf '%s\n' 'autovacuum = off' 'bgwriter_delay = 10s' >>primary/postgresql.conf
cp -a primary replica
start replica 127.0.0.1
sql --command='CREATE TABLE lost ()'
pg_ctl stop --silent --pgdata=replica

touch primary/standby.signal
start primary 127.0.0.2
on_primary 'SELECT pg_promote()'
# The background writer would add one record to the WAL within 15 s of the checkpoint.
bgwriter=$(ask_primary "SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'")
trap 'kill -CONT "$bgwriter"; stop primary; stop replica' EXIT
kill -STOP "$bgwriter"
on_primary CHECKPOINT
on_primary 'SELECT pg_switch_wal()'

pg_rewind --no-sync --target-pgdata=replica --source-server=host=127.0.0.2 --write-recovery-conf 2>rewind.log
start replica 127.0.0.1 --no-wait
until [[ $(ask_primary 'SELECT replay_lsn = pg_current_wal_flush_lsn() FROM pg_stat_replication') == t ]]; do sleep 0.1; done

maintain
timeout 60 bash -c 'until pg_isready --quiet; do sleep 0.1; done' || true
echo "the replica is $(pg_isready | sed 's/.* - //')"

checkpoint=$(ask_primary 'SELECT checkpoint_lsn FROM pg_control_checkpoint()')
request_missing_wal
echo "further checkpoints: $(ask_primary "SELECT count(*) FROM pg_control_checkpoint() WHERE checkpoint_lsn > '$checkpoint'")"
