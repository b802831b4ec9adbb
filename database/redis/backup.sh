# Backups are RDB files in restic. Without a bucket, each primary writes a repository of its own on its machine, and replicas copy
# these with rsync: two that wrote to copies of one repository would damage it.

backups=/waypoint/backups
store=store # the file with the key and the password

# restic REPOSITORY ARG... keeps the store's keys from other programs. With $limit, it ends after so many seconds.
restic() (
	# shellcheck source=/dev/null
	source "$config/$store"
	exec ${limit:+timeout --foreground --kill-after=10 "$limit"} restic --repo="$1" --no-cache --quiet "${@:2}"
)

# reach REPOSITORY fails if a bucket gives no final answer within a minute. Since release 0.17, restic retries each request for a
# quarter of an hour, also one for the wrong region. Other failures are left to the command that follows.
reach() {
	local said code=0
	[[ $1 == s3:* ]] || return 0
	said=$(limit=60 restic "$1" cat config --no-lock 2>&1 >/dev/null) || code=$?
	((code != 124 && code != 137)) ||
		fail "the store does not work; check \"endpoint\" and \"region\" in the backup block, if there is one: $(grep -m1 -oP 'retrying after \S+ \K.*' <<<"$said" || echo 'no answer within 60 s')"
}

# must WHAT COMMAND... fails with the line in which restic says why.
must() {
	local said
	{ said=$("${@:2}" 2>&1 >&3); } 3>&1 || fail "$1: $(grep -m1 -oP '^Fatal: \K.*' <<<"$said" || tail -n 3 <<<"$said")"
}

# backup [KIND [PATH [HOURS]]] expires the backups that are older than those hours.
backup() {
	await_store "${2:-}"
	# shellcheck source=/dev/null
	source $config/settings
	keep_hours=${3:-$keep_hours}
	local repo=$repository said
	exec 8>>/tmp/backup.lock
	flock 8
	if [[ -z $repo ]]; then
		[[ -s $backups/own && -e $backups/$(<$backups/own) ]] || echo "repo-$MEMBER-$EPOCHSECONDS" >$backups/own
		repo=$backups/$(<$backups/own)
	fi
	reach "$repo"
	trap 'rm -f $data/dump.rdb' EXIT
	save
	if ! said=$(upload "$repo" 2>&1); then
		if [[ $said == *'Is there a repository'* ]]; then
			must "create the repository" restic "$repo" init >/dev/null
		elif [[ $said == *'already locked'* ]]; then
			must "remove old locks" restic "$repo" unlock
		fi
		must "store the snapshot" upload "$repo"
	fi
	forget "$repo" &>/dev/null || { must "remove old locks" restic "$repo" unlock && must "delete old backups" forget "$repo"; } >/dev/null
	expire_repositories
}

# save writes dump.rdb. A snapshot that has begun earlier would lack the newest writes.
save() {
	local answer
	until answer=$(redis BGSAVE 2>&1); do
		[[ $answer == *'in progress'* || $answer == *'child process'* ]] || fail "make a snapshot: $answer"
		pause 0.5
	done
	until patience=60 inspect "$port" || fail "make a snapshot: Redis does not answer"; [[ ${info[rdb_bgsave_in_progress]} == 0 ]]; do
		pause 0.2
	done
	[[ ${info[rdb_last_bgsave_status]} == ok ]] || fail "Redis could not write a snapshot: check the disk and the memory of $MEMBER, and see its log"
}

upload() { restic "$1" backup --host=waypoint --stdin --stdin-filename=dump.rdb <$data/dump.rdb; }

forget() { restic "$1" forget --host=waypoint --keep-within="${keep_hours}h" --prune; }

# expire_repositories deletes those of earlier primaries when all their backups are too old, unless there are no others.
expire_repositories() {
	local repo recent
	recent=$(find $backups -path '*/repo-*/snapshots/*' -type f -mmin -$((keep_hours * 60)))
	[[ -n $recent ]] || return 0
	for repo in "$backups"/repo-*; do
		[[ $recent == *"$repo/"* || -n $(find "$repo" -maxdepth 0 -mmin -$((keep_hours * 60))) ]] || rm -rf "$repo"
	done
}

# snapshots REPOSITORY DIRECTORY prints "NANOSECONDS ID REPOSITORY" for each backup in the first, or without one in those below
# the second, oldest first.
snapshots() {
	local repo list repos=("$1")
	[[ -n $1 ]] || mapfile -t repos < <(find "$2" -maxdepth 2 -path '*/repo-*/config' -printf '%h\n')
	for repo in "${repos[@]}"; do
		reach "$repo"
		list=$(must "list the backups" restic "$repo" snapshots --host=waypoint --json --no-lock) || exit
		paste -d' ' <(jq -r '.[]?.time' <<<"$list" | date --file=- +%s%N) <(jq -r --arg repo "$repo" '.[]? | "\(.id) \($repo)"' <<<"$list")
	done | sort -n
}

# download ID REPOSITORY FILE reads every value of the backup, and compares its checksum.
download() {
	must "read the backup" restic "$2" dump --no-lock "$1" /dump.rdb >"$3"
	check_rdb "$3" "the backup is damaged"
}

check_rdb() {
	local said
	said=$(redis-check-rdb "$1" 2>&1) || fail "$2: $(grep -a -A1 -m1 'RDB ERROR' <<<"$said" | tail -1)"
}

moment() { date --date="@${1::-9}" '+%F %T UTC'; }

# export_data prints an RDB file.
export_data() {
	exec 8>>/tmp/backup.lock
	flock 8
	trap 'rm -f $data/dump.rdb' EXIT
	save
	# A slow reader must not delay the backups.
	exec <$data/dump.rdb
	rm $data/dump.rdb
	trap - EXIT
	flock --unlock 8
	cat
}

unpack() {
	cat >"$1/dump.rdb"
	check_rdb "$1/dump.rdb" "the copy is damaged"
}

# restore gives the first member of a new database the data of another one. Redis ignores dump.rdb if it is to keep an append-only
# file, but takes a snapshot as the beginning of that.
restore() {
	local all chosen at snapshot repo store=origin-store
	if [[ $streamed == true ]]; then
		await_received
		mv $received/dump.rdb $data/appendonly.aof
		return
	fi
	all=$(snapshots "$origin_repository" /waypoint/origin)
	[[ -n $all ]] || fail "$origin has no backups"
	chosen=$(while read -r at snapshot; do [[ -n $restore_target ]] && ((at > restore_target)) || echo "$at $snapshot"; done <<<"$all" | tail -1)
	[[ -n $chosen ]] || fail "$origin has no backup from before $(moment "$restore_target"): the oldest is from $(moment "${all%% *}")"
	read -r at snapshot repo <<<"$chosen"
	download "$snapshot" "$repo" $data/temp-restored.rdb
	sync $data/temp-restored.rdb
	mv $data/temp-restored.rdb $data/appendonly.aof
	echo "restored the backup of $(moment "$at"), the newest${restore_target:+ before $(moment "$restore_target")}; it has no later changes" | tee $volume/restored
}

restored() { cat $volume/restored; }

# test_backups does not load the backup into a second Redis, for which the member may lack the memory.
test_backups() {
	local all need free snapshot repo
	exec 8>>/tmp/test.lock
	flock 8
	maintain
	need=$(du --summarize --block-size=1M $data 2>/dev/null | cut -f1 || true)
	free=$(df --block-size=1M --output=avail $volume | tail -1)
	((free > 2 * need)) || fail "the test needs $((2 * need)) MiB on the machine of $MEMBER, which has $((free)) MiB free"
	all=$(snapshots "$repository" $backups)
	[[ -n $all ]] || fail "$MEMBER finds no backup"
	read -r _ snapshot repo <<<"${all##*$'\n'}"
	trap 'rm -f $volume/test' EXIT
	download "$snapshot" "$repo" $volume/test
}

# fetch NUMBER PATH ARG... copies files of another member. Code 24: one has expired meanwhile.
fetch() {
	RSYNC_PASSWORD=$replication_password rsync --archive --contimeout=5 --timeout="${patience:-5}" \
		"rsync://member@127.0.0.1:$((rsync_ports + $1))/$2" "${@:3}" || (($? == 24))
}

# maintain is how a replica copies the backups that have no bucket: the primary's own repository as it is, and others if it lacks
# them, since the primary's copies of those may be older than its own.
maintain() (
	[[ -z $repository ]] && inspect "$port" && [[ ${info[master_link_status]:-} == up ]] || exit 0
	flock 7
	from=${info[master_port]}
	from=$((from - redis_ports))
	rm -rf /tmp/listing
	patience=60 fetch $from backups/ /tmp/listing/ --exclude='/*/*'
	for repo in /tmp/listing/repo-*; do
		[[ -e $repo ]] || continue
		repo=${repo##*/}
		if [[ ! -e $backups/$repo ]]; then
			patience=60 fetch $from "backups/$repo/" $backups/partial/ --delete --exclude='/locks/*'
			mv $backups/partial "$backups/$repo"
		elif grep -qsxF "$repo" /tmp/listing/own; then
			patience=60 fetch $from "backups/$repo/" "$backups/$repo/" --delay-updates --delete-after --exclude='/locks/*'
		fi
	done
	expire_repositories
) 7>>/tmp/mirror.lock
