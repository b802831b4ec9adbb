# The sessions in which a member maintains its database. Settings that are meant for the apps must not end or change them,
# whether they come from the parameters or from ALTER DATABASE, which the apps' role may use.

# session_settings prints the settings of these sessions, one NAME=VALUE in each line.
session_settings() {
	local major=0
	[[ ! -e $data/PG_VERSION ]] || read -r major <$data/PG_VERSION
	printf '%s\n' statement_timeout=0 lock_timeout=0 idle_session_timeout=0 idle_in_transaction_session_timeout=0 \
		default_transaction_read_only=off 'default_transaction_isolation=read committed' temp_file_limit=-1 role=none
	((major < 17)) || echo transaction_timeout=0
}

# session_options prints these settings as a value for PGOPTIONS. What a client asks for takes precedence over all else.
session_options() {
	local setting
	while read -r setting; do
		printf ' -c %s' "${setting// /\\ }"
	done < <(session_settings)
}

# maintenance COMMAND... runs a client of PostgreSQL with these settings.
maintenance() { PGOPTIONS=$(session_options) "$@"; }

# exempt_patroni gives the same settings to Patroni, which passes options of its own and so ignores PGOPTIONS. On a replica,
# for example, all its queries would fail with serializable transactions. It runs on the primary.
exempt_patroni() {
	session_settings | sed -E "s/(.*)=(.*)/ALTER ROLE postgres IN DATABASE postgres SET \1 = '\2';/" |
		sql --single-transaction --command='SET synchronous_commit = local' --file=-
}
