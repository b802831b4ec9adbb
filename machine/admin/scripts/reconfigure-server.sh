# Takes the path and the new text of server.hcl, and restarts the server. It goes on if the connection breaks.
. ./lib/files.sh
trap '' HUP PIPE
rewrite "$1" "$2"
launch restart waypoint-server.service
