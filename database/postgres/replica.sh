# What a replica does for itself.

# primary_host prints the address of the member that this replica follows.
primary_host() { sql --command='SHOW primary_conninfo' | grep -oP '\bhost=\K\S+'; }

# maintain is what a replica does regularly.
maintain() {
	local primary
	link_tags # for a member that has run since before release 0.3
	[[ -e $data/standby.signal ]] || return 0
	if ! primary=$(primary_host 2>/dev/null); then
		request_missing_wal 2>/dev/null || true # The primary may be away too.
		return 0
	fi
	clone_if_behind "$primary"
	[[ -n $bucket && -z $predecessor ]] || mirror_backups "$primary"
}

# request_missing_wal makes the primary write WAL if this replica waits for a position that the primary has not reached.
# After a rewind, a replica takes no connections until it has replayed up to where the primary was to put its next record.
# Just after a switch of segments, as at the end of a backup, an idle primary never gets there.
request_missing_wal() {
	local primary needed
	primary=$(postgres -C primary_conninfo -D "$data" | grep -oP '\bhost=\K\S+') || return
	needed=$(LC_ALL=C pg_controldata "$data" | sed -n 's/^Minimum recovery ending location: *//p') || return
	PGPASSWORD=$admin_password sql --host="$primary" --set=needed="$needed" <<-'EOS'
		SELECT 'CHECKPOINT' WHERE pg_current_wal_flush_lsn() < :'needed' \gexec
	EOS
}

# clone_if_behind PRIMARY copies the primary's data again if that has dropped the WAL which this replica needs next.
clone_if_behind() {
	local waiting system timeline position
	# Until a replica has asked for WAL, it replays what it has.
	waiting=$(sql --command="SELECT pg_last_wal_receive_lsn() IS NOT NULL AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')")
	[[ $waiting == t ]] || return 0
	# Only the replication protocol tells which timeline a replica is on. Its role may not connect with the settings of sql.
	system=$(PGPASSWORD=$replication_password psql --no-psqlrc --no-align --tuples-only \
		--dbname='host=127.0.0.1 user=replicator replication=true' --command=IDENTIFY_SYSTEM) || return 0
	IFS='|' read -r _ timeline position _ <<<"$system"
	if [[ $(PGPASSWORD=$admin_password wal_is_gone "$timeline" "$position" --host="$1" 2>/dev/null) == t ]]; then
		echo "this replica is too far behind to catch up: copying the primary's data again" >&2
		patronictl --config-file=$config/patroni reinit --force "$(scope)" "$MEMBER" >/dev/null
	fi
}

# wal_is_gone TIMELINE LSN [OPTION...] asks a primary whether it has dropped the segment that a replica at this position needs
# next, and prints t if so. Files of other timelines do not count, whatever their numbers are.
wal_is_gone() {
	sql --set=timeline="$1" --set=position="$2" "${@:3}" <<-'EOS'
		WITH latest AS (
			SELECT pg_walfile_name(pg_current_wal_lsn()) AS file, pg_size_bytes(current_setting('wal_segment_size')) AS size
		), history AS ( -- the timelines that lead to the primary's own, and where each ends
			SELECT entry[1]::int AS timeline, entry[2]::pg_lsn AS until
			FROM latest, regexp_matches(pg_read_file('pg_wal/' || left(file, 8) || '.history', 0, 1 << 24, true), '^(\d+)\t(\S+)', 'gn') AS entry
			UNION ALL SELECT ('x' || left(file, 8))::bit(32)::int, 'FFFFFFFF/FFFFFFFF' FROM latest
		), needed AS ( -- a replica that is past the end of its timeline is rewound, and needs the WAL from there
			SELECT '0/0'::pg_lsn + (div(least(:'position'::pg_lsn, until) - '0/0', size) + 1) * size - 1 AS last_byte
			FROM latest, history WHERE timeline = :timeline
		), segment AS ( -- the segment in which a timeline ends is read from the file of the next one
			SELECT upper(lpad(to_hex(min(timeline)), 8, '0')) || substr(pg_walfile_name(last_byte), 9) AS name
			FROM needed, history WHERE until > last_byte GROUP BY last_byte
		)
		SELECT substr(name, 9) < substr(file, 9) AND name NOT IN (SELECT name FROM pg_ls_waldir()) FROM segment, latest
	EOS
}
