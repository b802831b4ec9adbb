#!/bin/sh
# Prints the rows of each table of a MySQL or MariaDB server as "COUNT DATABASE.TABLE". It logs in with the variables of the
# official images: as root, or else as the app's user.
set -eu
client=$(command -v mariadb || command -v mysql) || { echo "the image has no client" >&2 && exit 1; }

# setting NAME prints the value of MARIADB_NAME or MYSQL_NAME, which may also be in a file.
setting() {
	for name in "MARIADB_$1" "MYSQL_$1"; do
		eval "value=\${$name:-} file=\${${name}_FILE:-}"
		[ -z "$file" ] || value=$(cat "$file")
		[ -z "$value" ] || break
	done
	printf %s "$value"
}

sql() { MYSQL_PWD=$password "$client" --user="$user" --batch --raw --skip-column-names "$@"; }

user=root password=$(setting ROOT_PASSWORD)
if ! sql --execute='DO 1' 2>/dev/null && [ -n "$(setting USER)" ]; then
	user=$(setting USER) password=$(setting PASSWORD)
fi
queries=$(sql <<-'EOS'
	SELECT CONCAT('SELECT CONCAT(COUNT(*), ', QUOTE(CONCAT(' ', table_schema, '.', table_name)), ') FROM `',
		REPLACE(table_schema, '`', '``'), '`.`', REPLACE(table_name, '`', '``'), '`;')
	FROM information_schema.tables
	WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')
		AND LOCATE(CHAR(10), CONCAT(table_schema, table_name)) = 0
EOS
)
printf '%s\n' "$queries" | sql
