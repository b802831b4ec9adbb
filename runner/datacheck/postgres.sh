#!/bin/sh
# Prints the rows of each table of a PostgreSQL server as "COUNT DATABASE.SCHEMA.TABLE", a tab, and its columns. The
# arguments are a psql that is logged in.
set -eu
set -- "$@" --no-psqlrc --no-password --quiet --no-align --tuples-only --set=ON_ERROR_STOP=1
# The names pass through hexadecimal, so that no name can end a line or a quotation.
databases=$("$@" --command="SELECT encode(convert_to(datname, 'UTF8'), 'hex') FROM pg_database WHERE datallowconn AND NOT datistemplate")
for database in $databases; do
	"$@" <<-EOS
		SELECT 'dbname=''' || replace(replace(convert_from(decode('$database', 'hex'), 'UTF8'), '\\', '\\\\'), '''', '\\''') || '''' AS target \\gset
		\\connect -reuse-previous=on :target
		SET default_transaction_read_only = on;
		SELECT format('SELECT count(*) || %L FROM ONLY %I.%I',
			' ' || translate(concat_ws('.', current_database(), nullif(schemaname, 'public'), tablename), E'\\n\\r\\t', '   ') || E'\\t' || (
				SELECT translate(coalesce(string_agg(attname, ' ' ORDER BY attnum), ''), E'\\n\\r', '  ') FROM pg_attribute
				JOIN pg_class ON pg_class.oid = attrelid JOIN pg_namespace ON pg_namespace.oid = relnamespace
				WHERE nspname = schemaname AND relname = tablename AND attnum > 0 AND NOT attisdropped
			), schemaname, tablename)
		FROM pg_tables WHERE schemaname <> 'information_schema' AND schemaname !~ '^pg_' \\gexec
	EOS
done
