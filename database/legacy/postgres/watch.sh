# The loops that stop or replace a primary where Patroni would not, or too late. Frozen: see ../legacy.go.

is_primary() { [[ -e $data/postmaster.pid && ! -e $data/standby.signal && ! -e $data/recovery.signal ]]; }

# ask_patroni PATH prints the response of this member's Patroni. The limit covers connecting, which hangs too as soon as the
# proxies' checks have filled the backlog.
ask_patroni() {
	# shellcheck disable=SC2016 # the inner shell expands them
	timeout 3 bash -c 'exec 3<>"/dev/tcp/127.0.0.1/$0" && printf "GET $1 HTTP/1.0\r\n\r\n" >&3 && exec cat <&3' "$api_port" "$1" 2>/dev/null
}

# has_renewed reports whether Patroni has renewed its lock since the last call.
has_renewed() { [[ -s $renewals ]] && : >$renewals; }

# watch_patroni ends the container if Patroni hangs beside a primary, before its lock can expire: nothing else would
# stop that PostgreSQL when another one is promoted. A silent API alone proves nothing, because idle connections or a
# stalled query can occupy all its workers. Missing renewals alone prove nothing either: see watch_lock.
watch_patroni() {
	local answered=$SECONDS
	while sleep 2; do
		if ! is_primary || has_renewed || [[ $(ask_patroni /liveness) == HTTP/1.?\ 200* ]]; then
			answered=$SECONDS
		elif ((SECONDS - answered >= 10)); then
			echo "Patroni has not answered for $((SECONDS - answered)) s: stopping this primary" >&2
			kill -QUIT "$(head -1 $data/postmaster.pid)" || true
			kill -KILL $$
		fi
	done
}

# watch_lock stops a primary that reaches neither the servers nor its synchronous replica, before its lock can expire. Patroni
# does that too, but its retries can add up to 27 s. A replica that still streams finds the primary alive, and does not take over.
watch_lock() {
	local seen='"dcs_last_seen": ([0-9]+)'
	local alone="SELECT current_setting('synchronous_standby_names') <> '' AND NOT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')"
	while sleep 2; do
		if is_primary && [[ $(ask_patroni /patroni) =~ $seen ]] && ((EPOCHSECONDS - BASH_REMATCH[1] >= 14)) && [[ $(sql --command="$alone" 2>/dev/null) == t ]]; then
			echo "this primary is cut off from the servers and its replica: stopping it" >&2
			kill -QUIT "$(head -1 $data/postmaster.pid)" || true
		fi
	done
}

# watch_disk hands the primary's role to a replica when less than two segments of WAL fit on the disk. PostgreSQL would stay up
# and refuse writes. It does so once until there is room again, so that members whose disks are all full do not take turns.
watch_disk() {
	local handed=false
	while sleep 2; do
		if (($(stat --file-system --format='%a * %S' $volume) >= 32 << 20)); then
			handed=false
		elif ! $handed && is_primary && [[ $(sql --command="SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'" 2>/dev/null) ]]; then
			echo "the disk of this primary is full: handing over to a replica" >&2
			handed=true
			bash $config/member switchover || true
		fi
	done
}

start_watchers() {
	watch_patroni &
	watch_lock &
	watch_disk &
	while sleep 15; do bash $config/member maintain || true; done &
}
