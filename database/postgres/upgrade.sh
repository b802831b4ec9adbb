# Copies all databases and roles to a new major version: see database.ActionUpgrade. Unlike an import, it keeps owners and grants.

# database_urls prints a URL for each database. Apps choose the names, so every byte is escaped.
database_urls() {
	sql --command="SELECT 'postgresql:///' || regexp_replace(encode(convert_to(datname, 'UTF8'), 'hex'), '(..)', E'%\\\\1', 'g')
		FROM pg_database WHERE datallowconn"
}

# upgrade_check refuses what a dump would lose.
upgrade_check() {
	local found
	found=$(sql <<-'EOS'
		SELECT format('database %I allows no connections: allow them, or drop it', datname) FROM pg_database WHERE NOT datallowconn AND datname <> 'template0'
		UNION ALL SELECT format('the transaction %L is prepared: commit it, or roll it back', gid) FROM pg_prepared_xacts
		UNION ALL SELECT format('the subscription %I would go on writing: disable it', subname) FROM pg_subscription WHERE subenabled
		UNION ALL SELECT 'TimescaleDB needs the steps of its own manual' WHERE current_setting('shared_preload_libraries') ~ 'timescaledb'
	EOS
	)
	[[ -z $found ]] || fail "it cannot be copied, because $found"
}

# upgrade_block waits until Patroni has applied the rules that keep clients out, and ends the sessions that began before.
upgrade_block() {
	local deadline=$((SECONDS + 60))
	until [[ $(psql --host=127.0.0.1 --no-password --command= 2>&1) == *pg_hba.conf* ]] &&
		! grep --quiet --no-messages --text '^postgres: .*) authentication' /proc/[0-9]*/cmdline; do
		((SECONDS < deadline)) || fail "$MEMBER still admits clients"
		sleep 0.2
	done
	end_sessions
}

# upgrade_dump leaves out the roles that each database has for itself. It also leaves out who has granted a role, for which
# PostgreSQL 16 has stricter rules, and adds the owners of extensions, which no dump has and no statement sets.
upgrade_dump() {
	local urls url
	upgrade_check
	urls=$(database_urls)
	{
		maintenance pg_dumpall --quote-all-identifiers --no-tablespaces | LC_ALL=C sed -E '0,/^\\connect /{
			/^(CREATE|ALTER) ROLE "(postgres|replicator)"(;| WITH )/d
			s/^(GRANT .*) GRANTED BY ".*";$/\1;/
		}'
		for url in $urls; do
			echo "\\connect -reuse-previous=on $url"
			sql --dbname="$url" <<-'EOS'
				SET search_path = pg_catalog;
				SELECT format('SET search_path = pg_catalog; UPDATE pg_extension SET extowner = %L::regrole WHERE extname = %L;',
					extowner::regrole, extname) FROM pg_extension
			EOS
		done
	} | gzip --fast
}

# upgrade_load first drops what a new database has, since the dump creates it.
upgrade_load() {
	[[ $(is_empty) == yes ]] || fail "the new database is not empty"
	[[ $app_database == postgres ]] || sql --command="DROP DATABASE \"$app_database\" WITH (FORCE)"
	[[ $app_user == postgres ]] || sql --command="DROP ROLE \"$app_user\""
	gzip --decompress | sql --output=/dev/null --set=VERBOSITY=terse --file=-
	maintenance vacuumdb --all --analyze-only --quiet
	# Apps may have switched synchronous commits off for their databases. This one waits until a replica has everything.
	sql --output=/dev/null --command='SET synchronous_commit = on' --command="SELECT pg_logical_emit_message(true, 'waypoint', 'upgrade')"
}
