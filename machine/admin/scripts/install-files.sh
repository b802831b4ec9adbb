# Installs the programs that are staged in $1. Pairs of a path below /usr/local/share and its text follow.
. ./lib/files.sh
mkdir -p /usr/local/bin
for program in "$1"/bin/waypoint-* "$1/bin/waypoint"; do
	target=/usr/local/bin/${program##*/}
	cp "$program" "$target.$$"
	chmod 755 "$target.$$"
	sync "$target.$$"
	mv -f "$target.$$" "$target"
done
/usr/local/bin/waypoint help -man=/usr/local/share/man/man1
shift
while [ $# -gt 0 ]; do
	write 644 root "/usr/local/share/$1" "$2"
	shift 2
done
