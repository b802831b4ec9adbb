# Checks and applies parameters, for the steps of a job: see setup.go. Patroni drops a parameter that it does not accept, and
# says so only in its log.

declare config data app_user app_database # setup.go sets them before this script

sql() { maintenance psql --no-psqlrc --quiet --no-align --tuples-only --set=ON_ERROR_STOP=1 "$@"; }

# check_parameters [NAME VALUE MINIMUM]... lets PostgreSQL parse each value. That needs no data, and starts no server.
check_parameters() {
	local empty answer problems
	empty=$(mktemp --directory)
	touch "$empty"/postgresql{,.auto}.conf
	problems=$(while (($#)); do
		if ! answer=$(LC_ALL=C postgres -D "$empty" -C "$1" -c "$1=$2" 2>&1); then
			sed -nE 's/.*(FATAL|DETAIL|HINT):  //p' <<<"$answer" | grep . || echo "$1: $answer"
		elif [[ -n $3 ]] && ((answer < $3)); then
			echo "$1 must be at least $3, or Patroni ignores it"
		elif [[ $1 == *_preload_libraries ]]; then
			check_libraries "$1" "$2"
		fi
		shift 3
	done)
	rm -r "$empty"
	[[ -z $problems ]] || { echo "$problems" && exit 1; }
}

# check_libraries NAME LIST prints the libraries that do not exist. They would keep the server, or all sessions, from starting.
check_libraries() {
	local dir library
	dir=$(pg_config --pkglibdir 2>/dev/null) || return 0
	for library in ${2//[,\"]/ }; do
		[[ $library == */* || -e $dir/${library%.so}.so || -e $dir/plugins/${library%.so}.so ]] || echo "$1: the image has no library \"$library\""
	done
}

# lower_limits [NAME VALUE LABEL]... restarts PostgreSQL if it has more than one of these values. Patroni starts every member as
# a replica, and gives a replica at least what the last primary had. Only a primary that restarts in place gets less.
lower_limits() {
	local lowered=() current scope answer
	while (($#)); do
		current=$(sql --command="SHOW $1")
		if ((current > $2)); then
			lowered+=("$1")
			[[ $(sql --command='SELECT pg_is_in_recovery()') == f ]] || await_limit "$2" "$3"
		fi
		shift 3
	done
	((${#lowered[@]} > 0)) || return 0
	# The restart would fail a backup, and one follows each change of the primary. A long one is repeated later.
	exec 6>>/tmp/backup.lock
	flock --timeout 60 6 || true
	scope=$(grep -oP '"scope": "\K\w+' "$config/patroni/all.yml")
	answer=$(patronictl --config-file="$config/patroni" restart --force --timeout=300 "$scope" "$MEMBER" 2>&1) || true
	[[ $answer == *Success* ]] || { tail -1 <<<"$answer" && exit 1; } # patronictl exits with 0 after a refusal
	echo "restarted PostgreSQL to lower ${lowered[*]}"
}

# await_limit VALUE LABEL waits until this replica has learned that the primary has no more than the value.
await_limit() {
	local deadline=$((SECONDS + 60))
	while (($(LC_ALL=C pg_controldata "$data" | sed -n "s/^$2 setting: *//p") > $1)); do
		((SECONDS < deadline)) || { echo "it has not replayed the primary's lower $2 yet" && exit 1; }
		sleep 0.5
	done
}

# verify_parameters JSON prints the parameters that are not in effect. It compares a value with the text that Patroni has written,
# because PostgreSQL shows values in other units and spellings.
verify_parameters() {
	sql --set=wanted="$1" --set=user="$app_user" --set=database="$app_database" <<-'EOS'
		WITH written AS (
			SELECT DISTINCT ON (lower(name)) lower(name) AS name, setting, error, sourcefile FROM pg_file_settings ORDER BY lower(name), seqno DESC
		), overridden AS (
			SELECT DISTINCT ON (1) lower(split_part(entry, '=', 1)) AS name, substr(entry, strpos(entry, '=') + 1) AS setting
			FROM pg_db_role_setting, unnest(setconfig) AS entry
			WHERE setrole IN (0, quote_ident(:'user')::regrole) AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = :'database'))
			ORDER BY 1, setrole DESC, setdatabase DESC
		), checked AS (
			SELECT key, CASE
				WHEN overridden.setting <> value THEN format('ALTER ROLE or ALTER DATABASE has set it to "%s" for the apps', overridden.setting)
				WHEN written.setting <> value AND written.sourcefile LIKE '%.auto.conf' THEN format('ALTER SYSTEM has set it to "%s"', written.setting)
				WHEN actual IS NULL THEN 'PostgreSQL has no such parameter'
				WHEN known.name IS NULL AND split_part(key, '.', 1) IN ('auto_explain', 'cron', 'pg_stat_statements', 'pgaudit', 'timescaledb')
					THEN 'no library that is loaded has it: see shared_preload_libraries'
				WHEN actual = value THEN NULL
				WHEN written.setting IS DISTINCT FROM value OR written.error IS NOT NULL THEN format('it is "%s", not "%s"', actual, value)
				END AS reason
			FROM json_each_text(:'wanted')
			LEFT JOIN written ON written.name = key
			LEFT JOIN overridden ON overridden.name = key
			LEFT JOIN pg_settings AS known ON lower(known.name) = key
			-- This session has some settings of its own.
			CROSS JOIN coalesce(CASE WHEN known.source = 'client' THEN coalesce(written.setting, known.boot_val) END, current_setting(key, true)) AS actual
		)
		SELECT key || ' ' || translate(reason, E'\n', ' ') FROM checked WHERE reason IS NOT NULL ORDER BY key
	EOS
}
