# What the scripts of the targets test-current, test-machines, test-compose, test-frameworks and test-previews have in common.

PATH+=:/usr/sbin:/sbin
cache=${WAYPOINT_TEST_CACHE:-/var/cache/waypoint-test}

fail() {
	echo "$0: $*" >&2
	exit 1
}

# mirror [LABEL] prints the address of the mirror that this machine uses for Debian, or for Debian-Security.
# shellcheck disable=SC2120 # test/kernel/setup passes a label.
mirror() {
	local found
	# shellcheck disable=SC2016 # apt expands it
	found=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' "Label: ${1:-Debian}" | sed -n 1p)
	[[ -n $found ]] || fail 'apt knows no Debian mirror: run "apt-get update" on a machine with Debian'
	echo "$found"
}

# inside ROOT COMMAND... runs a command in a root file system, with this machine's network.
inside() {
	local root=$1
	cp --dereference /etc/resolv.conf /etc/hosts "$root/etc"
	LC_ALL=C DEBIAN_FRONTEND=noninteractive unshare --mount --pid --fork --mount-proc="$root/proc" chroot "$@"
}

conda() {
	command -v micromamba >/dev/null || fail "${*: -1} comes from conda-forge: put micromamba in PATH, and try again" 2>&3
	micromamba create --yes --quiet --override-channels --channel=conda-forge "$@"
}

# official DIR gets the versions that the official images have, and Debian 12 lacks. test/dockerd/image.sh checks them.
official() { conda --no-deps --always-copy --prefix="$1" redis-server=7.4 restic=0.18.1; }

seaweedfs() { conda --prefix="$1" seaweedfs=4; }

install_packages() { inside "$1" apt-get install --yes --no-install-recommends "${@:2}"; }

# provide FUNCTION PATH [FUNCTION...] calls a function to make a path in the cache. The other functions make what it is made from.
provide() {
	local path=$cache/$2 recipe
	recipe=$(declare -f "$1" "${@:3}" | sha256sum)
	[[ $(cat "$path.made" 2>/dev/null) != "$recipe" ]] || return 0
	[[ ${SETUP:-} != no ]] || fail "nothing was changed, but $path must be made: try again without SETUP=no"
	echo "setup: make $path, with the log $path.log"
	rm -rf --one-file-system "$path" "$path.made"
	"$1" "$path" 3>&2 >"$path.log" 2>&1 # Descriptor 3 still reaches the user.
	echo "$recipe" >"$path.made"
}

[[ $(uname -s) == Linux && $(id -u) -eq 0 ]] || fail "this needs root on Linux"
