#!/bin/sh
# Starts the client of the database server in this container, and logs in with the variables of the official images. The
# arguments are the engine ("postgres", "mysql" or "unknown"), the user ("app" or "admin"), and those for the client.
set -eu
engine=$1 role=$2
shift 2

# setting NAME... prints the first of the variables that has a value, which may also be in a file.
setting() {
	for name; do
		eval "value=\${$name:-} file=\${${name}_FILE:-}"
		[ -z "$file" ] || value=$(cat "$file")
		[ -z "$value" ] || break
	done
	printf %s "$value"
}

if [ "$engine" != mysql ] && command -v psql >/dev/null; then
	user=$(setting POSTGRES_USER POSTGRESQL_USERNAME)
	database=$(setting POSTGRES_DB POSTGRESQL_DATABASE)
	PGPASSWORD=$(setting POSTGRES_PASSWORD POSTGRESQL_PASSWORD)
	export PGPASSWORD PGDATABASE="${database:-${user:-postgres}}"
	exec psql --username="${user:-postgres}" "$@"
fi

if [ "$engine" = postgres ] || ! client=$(command -v mariadb || command -v mysql); then
	echo "the image has no client of PostgreSQL, MySQL or MariaDB" >&2
	exit 1
fi
user=$(setting MARIADB_USER MYSQL_USER)
MYSQL_PWD=$(setting MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)
export MYSQL_PWD
# The password of root may be a random one, so the app's user stands in for it.
if [ -z "$user" ] || { [ "$role" = admin ] && "$client" --user=root --execute='DO 1' </dev/null 2>/dev/null; }; then
	user=root
else
	MYSQL_PWD=$(setting MARIADB_PASSWORD MYSQL_PASSWORD)
fi
database=$(setting MARIADB_DATABASE MYSQL_DATABASE)
if [ "$role" = app ] && [ -n "$database" ]; then
	set -- --database="$database" "$@"
fi
# The official images have no locale, without which MySQL's client takes its input for Latin-1.
exec "$client" --user="$user" --default-character-set=utf8mb4 "$@"
