# Takes the path and text of server.hcl, the path and text of the first start's environment, and its drop-in's path.
. ./lib/files.sh
rewrite "$1" "$2"
[ -z "$4" ] || write 600 root "$3" "$4"
write 644 root "$5" "[Service]
EnvironmentFile=-$3
"
systemctl daemon-reload
launch restart waypoint-server.service || { systemctl stop waypoint-server.service; exit 1; }
rm -f "$3" "$5"
systemctl daemon-reload
