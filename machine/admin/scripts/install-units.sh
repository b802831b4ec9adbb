# Takes whether to replace units, the texts of waypoint.sysusers, server.hcl and runner.hcl, and pairs of a unit's name
# and its text.
. ./lib/files.sh
replace=$1
if $replace || ! id waypoint >/dev/null 2>&1 || ! id waypoint-runner >/dev/null 2>&1; then
	write 644 root /usr/local/lib/sysusers.d/waypoint.conf "$2"
	systemd-sysusers /usr/local/lib/sysusers.d/waypoint.conf
fi
[ -e /etc/waypoint/server.hcl ] || write 640 waypoint /etc/waypoint/server.hcl "$3"
[ -e /etc/waypoint/runner.hcl ] || write 640 waypoint-runner /etc/waypoint/runner.hcl "$4"
shift 4
while [ $# -gt 0 ]; do
	if $replace || ! systemctl cat "$1" >/dev/null 2>&1; then write 644 root "/usr/local/lib/systemd/system/$1" "$2"; fi
	shift 2
done
systemctl daemon-reload
