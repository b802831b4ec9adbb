# Keeps the installed program $2, its siblings and the units in the directory $1. It keeps what an interrupted run has
# kept, because that run may have replaced some of the programs. $3 is the text of the script "restore", and $4 the
# server's data directory.
if [ -x "$1/restore" ] && [ "$(sha256sum <"$1/bin/waypoint")" = "$(sha256sum <"$2")" ]; then
	touch "$1/restore" # The newest one tells which upgrade was the last.
	exit 0
fi
rm -rf "$1"
mkdir -p "$1/bin" "$1/units"
for program in "$2" "$2"-*; do [ ! -f "$program" ] || cp -p "$program" "$1/bin"; done
for unit in waypoint-server waypoint-runner waypoint-machine waypoint-shutdown; do
	file=$(systemctl show -p FragmentPath $unit.service)
	file=${file#*=}
	[ ! -f "$file" ] || sed 's|=/usr/bin/waypoint |=/usr/local/bin/waypoint |' "$file" >"$1/units/$unit.service"
done
ln -s "$4" "$1/data"
printf %s "$3" >"$1/restore.new"
chmod 755 "$1/restore.new"
sync "$1"/bin/* "$1"/units/* "$1/restore.new"
mv "$1/restore.new" "$1/restore"
sync "$1"
