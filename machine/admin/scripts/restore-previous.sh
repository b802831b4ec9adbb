#!/bin/sh
# Puts back the programs and units that ran before the last "waypoint machine upgrade", and restarts the services.
# It installs below /usr/local, where it overrides a Debian package and leaves that package's files alone.
set -eu
trap '' HUP PIPE
cd "$(dirname "$0")"

series() { sed -n 's/.*"release": *"v\{0,1\}\([0-9]*\.[0-9]*\).*/\1/p' | head -n 1; }
kept=$(bin/waypoint version -client -json | series)
needed=$kept
[ ! -f data/node.json ] || needed=$(series <data/node.json)
if [ "$(printf '%s\n' "$needed" "$kept" | sort -V | tail -n 1)" != "$kept" ]; then
	echo "release $kept cannot open the server's data, because the upgrade to $needed is final" >&2
	exit 1
fi

# put DIRECTORY FILE leaves a whole file, also after a loss of power.
put() {
	mkdir -p "$1"
	cp -p "$2" "$1/.waypoint.new"
	sync "$1/.waypoint.new"
	mv -f "$1/.waypoint.new" "$1/${2##*/}"
	sync "$1"
}
# The main program is last, so its release tells that all files are back.
for file in units/*; do put /usr/local/lib/systemd/system "$file"; done
for file in bin/waypoint-* bin/waypoint; do [ ! -f "$file" ] || put /usr/local/bin "$file"; done

systemctl daemon-reload
for unit in waypoint-server waypoint-runner waypoint-machine; do
	systemctl is-enabled --quiet $unit 2>/dev/null || continue
	systemctl reset-failed $unit 2>/dev/null || true
	# A server that waits for a quorum must not keep the others down.
	timeout 90 systemctl restart $unit || echo "$unit is not ready yet: see \"journalctl -u $unit\"" >&2
done
