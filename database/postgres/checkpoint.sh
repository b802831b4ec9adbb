# What a primary does for the checkpoint of a workspace, and how a copy gets there. See database.Prepared for the input and
# the output of "position" and "changes".

# ask QUERY runs a query in the session of the coprocess, and leaves its only row in REPLY.
ask() {
	echo "$1;" >&"${COPROC[1]}"
	read -r <&"${COPROC[0]}"
}

# position connects beforehand and commits afterward, so that paused apps wait for one query only. Recovery fails unless a
# record follows the position at which it is to stop.
position() {
	coproc sql
	ask 'SELECT pg_walfile_name(pg_current_wal_lsn())'
	echo "${REPLY:0:8}"
	read -r
	ask 'SELECT pg_current_wal_insert_lsn()'
	echo "$REPLY"
	read -r || true
	ask "SET synchronous_commit = local; SELECT pg_logical_emit_message(true, 'waypoint', 'checkpoint')"
}

# peek reads the snapshot before the LSN, so the LSN follows each commit that the snapshot shows.
peek() {
	sql --field-separator=' ' --command='SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8), pg_current_wal_insert_lsn(),
		md5(txid_current_snapshot()::text), bytes_per_wal_segment FROM pg_control_init()'
}

# switch_wal first writes a record at which a recovery to the last position can stop. That record belongs to no transaction, so
# peek does not take it for a change.
switch_wal() {
	local segment tries
	segment=$(sql --command="SELECT pg_logical_emit_message(false, 'waypoint', 'journal')" \
		--command='SELECT pg_walfile_name(pg_switch_wal() - 1)' | tail -n 1)
	for ((tries = 0; tries < 40; tries++)); do
		if [[ ! -e $data/pg_wal/archive_status/$segment.ready ]]; then
			[[ ! -e $volume/gap ]] || fail "changes were dropped from the archive"
			return
		fi
		sleep 0.1
	done
	fail "the archive does not keep up"
}

# changes prints a compressed tar archive of WAL segments. A slot keeps them for as long as this script runs.
changes() {
	local first last
	coproc sql
	ask "SELECT pg_walfile_name(pg_current_wal_lsn()) FROM pg_create_physical_replication_slot('changes_$$', true, true)"
	first=$REPLY
	echo "${first:0:8}"
	read -r
	last=$(sql --command='SELECT pg_walfile_name(pg_switch_wal() - 1)')
	sql --command="SELECT name FROM pg_ls_waldir() WHERE length(name) = 24 AND name COLLATE \"C\" BETWEEN '$first' AND '$last' ORDER BY 1" |
		tar --create --directory="$data/pg_wal" --files-from=- | gzip --fast
	[[ $(sql --command="SELECT wal_status <> 'lost' FROM pg_replication_slots WHERE slot_name = 'changes_$$'") == t ]] ||
		fail "the primary has restarted during the copy, or has dropped its changes so that the disk does not fill: try again"
}

# replay LSN lets the received data recover up to that position. PostgreSQL reads pg_wal when the restore_command fails.
replay() {
	gzip --decompress | unpack $received.part/pg_wal
	cat >>$received.part/postgresql.auto.conf <<-EOS
		restore_command = 'false'
		recovery_target_lsn = '$1'
		recovery_target_inclusive = off
		recovery_target_timeline = 'current'
		recovery_target_action = 'promote'
	EOS
	touch $received.part/recovery.signal
}

# unchanged LSN TIMELINE reads the WAL since then. Only transactions with one of our own messages may have committed. A rollback
# does not undo the change of a sequence. If the WAL is gone, pg_waldump fails.
unchanged() {
	local end file
	end_sessions
	end=$(mark_wal)
	file=$(sql --command="SELECT pg_walfile_name('$end')")
	((16#${file:0:8} == $2)) || fail "the primary has changed"
	LC_ALL=C pg_waldump --path="$data/pg_wal" --timeline="$2" --start="$1" --end="$end" | awk '
		{ match($0, /tx: *[0-9]+/); transaction = substr($0, RSTART, RLENGTH) }
		$2 == "LogicalMessage" && /prefix "waypoint"/ { ours[transaction] = 1 }
		$2 == "Sequence" || $2 == "Transaction" && /desc: (COMMIT|PREPARE)/ && !(transaction in ours) { exit 1 }'
}
