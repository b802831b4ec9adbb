# Installs extensions, checks the image and creates them, for the steps of a job: see setup.go.

declare app_user app_database # setup.go sets them before this script
major=$(postgres --version | sed -E 's/[^0-9]*([0-9]+).*/\1/') || major=0
available=$(pg_config --sharedir 2>/dev/null || echo "/usr/share/postgresql/$major")/extension

# requirements EXTENSION prints the extensions that it depends on.
requirements() { sed -nE "s/^\s*requires\s*=\s*'?([^'#]*).*/\1/p" "$available/$1.control" | tr , ' '; }

# package_of EXTENSION prints the Debian package with it, if there is one.
package_of() {
	local name=${1//_/-} package
	case $1 in
	vector) name=pgvector ;;
	postgis | postgis_* | address_standardizer*) name=postgis-3 ;;
	esac
	for package in "postgresql-$major-$name" "postgresql-$major-${name#pg-}"; do
		if [[ $(apt-cache show "$package" 2>/dev/null) == *"Package: $package"* ]]; then
			echo "$package"
			[[ $name != postgis-3 ]] || echo "$package-scripts"
			return
		fi
	done
}

# install_extensions EXTENSION... adds what the image lacks. It leaves it to check_image to report what it cannot find.
install_extensions() {
	local name
	for name; do
		install_extension "$name"
	done
	[[ ! -v updated ]] || rm -rf /var/lib/apt/lists/*
}

install_extension() {
	local control=$available/$1.control packages required
	if [[ ! -e $control ]] && command -v apt-get >/dev/null; then
		# By default a missing network is only a warning. The build's cache would then keep an image without the extension.
		[[ -v updated ]] || apt-get update --option=APT::Update::Error-Mode=any
		updated=yes
		packages=$(package_of "$1")
		# shellcheck disable=SC2086 # there may be several
		[[ -z $packages ]] || DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends $packages
	fi
	[[ -e $control ]] || return 0
	# The apps may then create it themselves, as after they have dropped their schema, or in a database from template0.
	printf '\ntrusted = true\n' >>"$control"
	for required in $(requirements "$1"); do
		install_extension "$required"
	done
}

# check_image OLDEST EXTENSION... fails if the image's PostgreSQL is older than that major version, or if it lacks an extension.
check_image() {
	local name
	if ((major < $1)); then
		echo "it has no PostgreSQL $1 or newer in its PATH: choose an image that is based on an official one"
		exit 1
	fi
	for name in "${@:2}"; do
		if [[ ! -e $available/$name.control ]]; then
			echo "it has no extension \"$name\", and apt-get finds no package with it for PostgreSQL $major: correct the name, or set image to one that has the extension"
			exit 1
		fi
	done
}

# create_extensions EXTENSION... creates them in the databases that the apps own, and in the template of their later ones.
create_extensions() {
	local IFS=, name role=\"$app_user\"
	# The apps' role owns the extensions, so that its migrations can comment on them and drop them.
	create_missing template1 postgres "$*" "GRANT CREATE ON DATABASE template1 TO $role; SET LOCAL ROLE $role" "RESET ROLE; REVOKE CREATE ON DATABASE template1 FROM $role"
	create_missing "$app_database" "$app_user" "$*"
	maintenance psql --no-psqlrc --no-align --tuples-only --record-separator-zero \
		--command="SELECT datname FROM pg_database WHERE datdba = '$role'::regrole AND datallowconn AND datname NOT IN ('template1', '$app_database')" |
		while read -r -d '' name; do
			create_missing "$name" "$app_user" "$*" || echo "Warning: database $name may lack extensions" # it may have been dropped meanwhile
		done
}

# unprivileged COMMAND... leaves out the setting of "maintenance" with which only a superuser may connect.
unprivileged() { PGOPTIONS=${PGOPTIONS/-c temp_file_limit=-1/} "$@"; }

# create_missing DATABASE USER EXTENSIONS [BEFORE AFTER] writes only if an extension is missing, since writes wait for a replica.
create_missing() {
	PGDATABASE=$1 PGUSER=$2 maintenance unprivileged \
		psql --no-psqlrc --quiet --set=ON_ERROR_STOP=1 --set=wanted="$3" --set=before="${4:-}" --set=after="${5:-}" <<-'EOS'
			SELECT count(*) > 0 AS lacks, string_agg(name, ', ') AS missing
			FROM string_to_table(:'wanted', ',') AS name WHERE name NOT IN (SELECT extname FROM pg_extension) \gset
			\if :lacks
				BEGIN;
				:before;
				SELECT format('CREATE EXTENSION IF NOT EXISTS %I CASCADE', name) FROM string_to_table(:'missing', ', ') AS name \gexec
				:after;
				COMMIT;
				\echo created :missing in database :DBNAME
			\endif
		EOS
}
