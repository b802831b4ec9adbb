# Copies another PostgreSQL database into that of the apps, in one transaction. dump_filter.py prepares the statements of the
# source, and import.sql has the functions of the session.

# import url|dump [replace [allow-empty]]
import() {
	local counts tables objects replaced=0 advice='' prepare=()
	counts=$(import_session --command='SELECT count(*) FILTER (WHERE is_table), count(*) FROM pg_temp.import_contents')
	IFS='|' read -r tables objects <<<"$counts"
	if [[ ${2:-} == replace ]]; then
		prepare=(--command='SELECT pg_temp.drop_contents()')
		[[ ${3:-} == allow-empty ]] || replaced=$objects
	elif ((tables > 0)); then
		fail "the database has tables already ($tables): add -replace to drop them for the imported ones"
	elif ((objects > 0)); then
		advice="; if the functions, types or other objects that the database has ($objects) are in the way, add -replace to drop them"
	fi
	notes=$(mktemp)
	# The apps' role owns all that is made. It may create extensions meanwhile, and keeps that right only if it had it before.
	trap 'rm -f "$notes"; sql --command="ALTER ROLE \"$app_user\" $app_rights"' EXIT
	# Unless all of the source was read, psql's input ends without the commit.
	{ "read_$1" | python3 -B $config/dump_filter.py "$notes" && print_commit "$replaced"; } |
		import_session --output=/dev/null --command="BEGIN; ALTER ROLE \"$app_user\" SUPERUSER; SET ROLE \"$app_user\"; RESET search_path" "${prepare[@]}" --file=- ||
		fail "nothing was imported$advice"
	cat "$notes"
	import_session --command=ANALYZE || echo "All was imported, but not analyzed: run ANALYZE."
}

import_session() { sql --dbname="$app_database" --file=$config/import.sql "$@"; }

# print_commit REPLACED prints what follows the source's statements, which may have changed the settings of psql.
print_commit() {
	cat <<-EOS

		\set ON_ERROR_STOP on
		\set VERBOSITY terse
		RESET client_encoding;
		SELECT pg_temp.require_contents($1);
		RESET ROLE;
		ALTER ROLE "$app_user" $app_rights;
		COMMIT;
		SELECT note FROM pg_temp.import_notes \g |cat
	EOS
}

# With --create, the SQL has the settings of the database.
dump_options=(--create --no-owner --no-privileges --no-tablespaces)

# read_url takes the URL from its input, which unlike a command is in no log. No dump has the settings of a role.
read_url() (
	read -r url
	unset PGHOST PGPORT PGUSER PGDATABASE
	pg_dump --no-password "${dump_options[@]}" --dbname="$url" || exit
	psql --no-psqlrc --quiet --no-align --tuples-only --no-password --dbname="$url" >>"$notes" <<-'EOS'
		SELECT format('Left out the setting %s of role %s. If the apps need it, use ALTER ROLE app SET.', split_part(setting, '=', 1), rolname)
		FROM pg_catalog.pg_roles, unnest(rolconfig) AS setting WHERE rolname = session_user
	EOS
)

# read_dump prints the SQL of pg_dump's formats "plain", "custom" and "tar", also if they were compressed with gzip.
read_dump() {
	local start
	start=$(dd bs=1 count=8 status=none | od -An -v -tx1 | sed 's/ /\\x/g')
	{ printf %b "$start" && cat; } | case $start in
	'') fail "the dump is empty" ;;
	'\x1f\x8b'*) gzip --decompress | read_dump ;;
	'\x50\x47\x44\x4d\x50'*) read_archive custom ;; # "PGDMP"
	'\x74\x6f\x63\x2e\x64\x61\x74\x00') read_archive tar ;; # "toc.dat"
	*) cat ;;
	esac
}

# read_archive FORMAT reads all of its input, so that gzip gets to its checksum.
read_archive() {
	local code=0
	pg_restore --format="$1" "${dump_options[@]}" --file=- || code=$?
	((code != 1)) || fail "if the dump is of a newer pg_dump than this database, convert it with that release: pg_restore --create --file=dump.sql DUMP"
	((code == 0)) && cat >/dev/null
}
