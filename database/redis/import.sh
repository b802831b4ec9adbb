# Copies the keys of another Redis. A second Redis loads all of them first, so that bad input changes nothing.

# The arguments are the port, the number of the database and the password. In a script, keys may have any bytes.
migrate_script="local cursor = '0'
repeat
	local page = redis.call('SCAN', cursor, 'COUNT', 100)
	cursor = page[1]
	if #page[2] > 0 then
		redis.call('MIGRATE', '127.0.0.1', ARGV[1], '', ARGV[2], 60000, 'REPLACE', 'AUTH2', 'member', ARGV[3], 'KEYS', unpack(page[2]))
	end
until cursor == '0'"

# import url|dump [replace [allow-empty]]
import() {
	local dir=$volume/import db answer server
	exec 8>>/tmp/import.lock
	flock 8
	[[ ${2:-} == replace || $(redis INFO keyspace) != *keys=* ]] || fail "the database has keys already: add -replace to drop them for the imported ones"
	trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf $volume/import' EXIT
	mkdir -p $dir
	"read_$1" $dir/dump.rdb
	[[ -s $dir/dump.rdb ]] || fail "nothing was imported: the dump is empty"
	check_rdb $dir/dump.rdb "nothing was imported: this is no RDB file that this version of Redis can read"
	redis-server --port 0 --unixsocket $dir/socket --dir $dir --save '' --databases "$(redis CONFIG GET databases | tail -1)" >$dir/log </dev/null 8>&- &
	server=$!
	until [[ $(staged PING 2>&1) == PONG ]]; do
		kill -0 $server 2>/dev/null || fail "nothing was imported: $(tail -1 $dir/log)"
		pause 0.2
	done
	[[ ${3:-} == allow-empty ]] || require_keys
	[[ ${2:-} != replace ]] || answer=$(redis FLUSHALL ASYNC 2>&1) || fail "nothing was imported: $answer"
	for db in $(staged INFO keyspace | grep -oP '^db\K\d+'); do
		answer=$(printf %s "$replication_password" | staged -n "$db" -x EVAL "$migrate_script" 0 "$port" "$db" 2>&1) ||
			fail "only a part of the keys was imported: $answer"
	done
}

# require_keys fails if a source without keys would replace a database that has some.
require_keys() {
	local own imported
	own=$(redis INFO keyspace | count_keys)
	imported=$(staged INFO keyspace | count_keys)
	((own == 0 || imported > 0)) ||
		fail "nothing was imported: the source is empty, and all keys of this database ($own) would be lost: check which Redis the source is, or add -allow-empty"
}

# count_keys adds up lines such as "db0:keys=3,expires=0".
count_keys() { awk -F '[=,]' '/^db/ { keys += $2 } END { printf "%.0f\n", keys }'; }

staged() { env --unset=REDISCLI_AUTH redis-cli -e -s $volume/import/socket "$@"; }

read_dump() { gzip --decompress --force --stdout >"$1"; }

# read_url takes the URL from its input, and keeps the password from the command line.
read_url() {
	local url said options=() form='^redis(s?)://(([^:@/]*):([^/]*)@)?([^@/]+)(/0?)?$'
	read -r url
	[[ $url =~ $form ]] || fail "the URL must be like redis://USER:PASSWORD@HOST:PORT, or with rediss://; all numbered databases are copied"
	local tls=${BASH_REMATCH[1]} user=${BASH_REMATCH[3]} password=${BASH_REMATCH[4]} address=${BASH_REMATCH[5]}
	[[ -z $user ]] || options+=(--user "$(unescape "$user")")
	[[ -z $tls ]] || options+=(--sni "${address%:*}")
	said=$(
		unset REDISCLI_AUTH
		# shellcheck disable=SC2030,SC2155 # only this redis-cli is to get the password, and unescape cannot fail
		[[ -z $password ]] || export REDISCLI_AUTH=$(unescape "$password")
		redis-cli -u "redis$tls://$address" "${options[@]}" --rdb "$1" 2>&1
	) || fail "nothing was imported: $(grep -m1 -E 'AUTH failed|Could not connect' <<<"$said" || tail -1 <<<"$said"); if that Redis forbids SYNC, import an RDB file"
}

unescape() {
	local text=${1//\\/\\\\}
	printf %b "${text//%/\\x}"
}
