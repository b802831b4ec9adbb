# Installs what Docker lacks to build a Dockerfile, unless that would replace the engine.
. ./lib/packages.sh
. ./lib/builder.sh
missing=$(builder_packages)
[ -n "$missing" ] || exit 0
logged apt-get update 2>/dev/null || true
# shellcheck disable=SC2086 # Each word is a package.
set -- install --yes --no-remove --no-install-recommends $missing
if apt-get --simulate "$@" 2>/dev/null | grep -Eq '^Inst (docker\.io|docker-ce) '; then
	echo "$missing needs another Docker engine, whose installation would stop the containers" >&2
	exit 1
fi
logged apt-get "$@"
[ -z "$(builder_packages)" ] || { echo "$(command -v docker) does not build with $missing" >&2; exit 1; }
