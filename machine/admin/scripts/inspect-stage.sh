# Prints the build of the programs that are staged in $1, and whether those in the directory $2 differ.
. ./lib/show.sh
cd "$1"
if [ -f bin/waypoint.deb ]; then
	mv bin/waypoint.deb .
	dpkg-deb -x waypoint.deb package
	mv package/usr/bin/waypoint* bin
fi
build=$(bin/waypoint version -client -json)
echo "$build" | show build
for program in bin/*; do
	[ "$(sha256sum <"$program")" = "$(sha256sum 2>&1 <"$2/${program#bin/}")" ] || echo differs=yes
done 2>/dev/null
