# Starts a server. It takes the path and any new text of server.hcl, and the files of the first start, which it removes:
# the environment, the drop-in and, optionally, the token.
. ./lib/files.sh
[ -z "$2" ] || rewrite "$1" "$2"
[ -z "$5" ] || rm -f "$5"
if [ -e "$3" ] || [ -e "$4" ]; then
	rm -f "$3" "$4"
	systemctl daemon-reload
fi
launch start waypoint-server.service
