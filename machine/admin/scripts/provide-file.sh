# Takes the path, mode and text of a file that the server needs, and writes it unless it exists. The text may be unknown.
. ./lib/files.sh
[ ! -e "$1" ] || exit 0
if [ -z "$3" ]; then
	echo "$1 is missing: copy it from another server" >&2
	exit 1
fi
umask 022
write "$2" waypoint "$1" "$3
"
