# Runs the script $2 with the arguments after it. The marker $1 surrounds its output on both streams, and tells it from
# that of a shell's profile.
PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
export PATH LC_ALL
umask 022
cd /
echo "$1"
echo "$1" >&2
(
	set -eu
	eval "shift 2; $2"
)
echo "$1 $?"
echo "$1" >&2
