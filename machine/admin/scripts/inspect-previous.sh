# Prints the build of the programs that are kept in the directory $1, and when they were kept.
. ./lib/show.sh
[ -x "$1/restore" ] || exit 0
"$1/bin/waypoint" version -client -json </dev/null | show build
stat -c keptAt=%Y "$1/restore"
