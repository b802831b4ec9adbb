# shellcheck shell=sh
# Prints the merged Compose files of the project $1. Its labels name the directory $2, the files $3 and the .env files $4.
# $5 is the directory that the user has named, or empty.
project=$1 labeled=$2 files=$3 env_files=$4 dir=$5

# Prints where the file $1 is if the labeled directory is $2.
moved() {
	case $1 in
	"$labeled"/*) printf '%s\n' "$2${1#"$labeled"}" ;;
	/*) printf '%s\n' "$1" ;;
	*) printf '%s\n' "$2/$1" ;;
	esac
}

has_files() { [ -f "$(moved "${files%%,*}" "$1")" ]; }

# A manager such as Portainer runs Docker Compose in its container, so the labels name a path in one of its mounts.
find_in_mounts() {
	docker ps --all --quiet |
		xargs docker inspect --format '{{range .Mounts}}{{println .Destination}}{{println .Source}}{{end}}' | grep . |
		while read -r target && read -r source; do
			case $labeled/ in
			"$target"/*) if has_files "$source${labeled#"$target"}"; then printf '%s\n' "$source${labeled#"$target"}"; fi ;;
			esac
		done | sort -u
}

if [ -z "$dir" ] && ! has_files "$labeled"; then
	# Coolify starts an application from a directory in its helper container, and keeps the files elsewhere.
	dir=/data/coolify/applications/$project
	[ -d "$dir" ] || dir=$(find_in_mounts)
	[ -d "$dir" ] || { printf '%s does not exist\n' "${files%%,*}" >&2 && exit 1; }
fi
dir=${dir:-$labeled}
cd "$dir" || exit
has_files "$dir" || files=''
set -f -- --project-name "$project" --project-directory "$dir"
IFS=,
for file in $files; do set -- "$@" --file "$(moved "$file" "$dir")"; done
for file in $env_files; do
	# The containers have the values of a file that is gone.
	[ ! -f "$(moved "$file" "$dir")" ] || set -- "$@" --env-file "$(moved "$file" "$dir")"
done
export COMPOSE_PROFILES='*'
if docker compose version >/dev/null 2>&1; then
	docker compose "$@" config
else
	docker-compose "$@" config
fi
