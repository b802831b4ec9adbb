# shellcheck shell=sh
# Prints the merged Compose files of the project $1. Its labels name the directory $2, the files $3 and the .env files $4.
project=$1 dir=$2 files=$3 env_files=$4
# Coolify starts an application from a directory in its helper container, and keeps the files elsewhere.
if [ ! -d "$dir" ] && [ -d "/data/coolify/applications/$project" ]; then
	dir=/data/coolify/applications/$project files='' env_files=''
fi
cd "$dir" || exit
set -f -- --project-name "$project" --project-directory "$dir"
IFS=,
for file in $files; do set -- "$@" --file "$file"; done
for file in $env_files; do set -- "$@" --env-file "$file"; done
export COMPOSE_PROFILES='*'
if docker compose version >/dev/null 2>&1; then
	docker compose "$@" config
else
	docker-compose "$@" config
fi
