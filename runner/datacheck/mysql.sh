#!/bin/sh
# Prints the rows of each table of a MySQL or MariaDB server as "COUNT DATABASE.TABLE", a tab, and its columns. The
# arguments are a client that is logged in.
set -eu
set -- "$@" --batch --raw --skip-column-names
queries=$("$@" <<-'EOS'
	SELECT CONCAT('SELECT CONCAT(COUNT(*), ', QUOTE(CONCAT(' ', table_schema, '.', table_name, CHAR(9), names)), ') FROM `',
		REPLACE(table_schema, '`', '``'), '`.`', REPLACE(table_name, '`', '``'), '`;')
	FROM information_schema.tables JOIN (
		SELECT table_schema, table_name, GROUP_CONCAT(REPLACE(column_name, CHAR(10), ' ') ORDER BY ordinal_position SEPARATOR ' ') AS names
		FROM information_schema.columns GROUP BY table_schema, table_name
	) AS listed USING (table_schema, table_name)
	WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')
		AND LOCATE(CHAR(10), CONCAT(table_schema, table_name)) = 0
EOS
)
printf '%s\n' "$queries" | "$@"
