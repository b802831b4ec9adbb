# What the scripts of "make test-current" have in common.

PATH+=:/usr/sbin:/sbin
# shellcheck disable=SC2034 # the scripts that include this file use it
cache=${WAYPOINT_TEST_CACHE:-/var/cache/waypoint-test}

fail() {
	echo "$0: $*" >&2
	exit 1
}

[[ $(uname -s) == Linux && $(id -u) -eq 0 ]] || fail "this needs root on Linux"
