# Takes the program, the data directory, and the path and text of the recovery's marker. It starts the server again
# whatever happens, and goes on if the connection breaks.
trap '' HUP PIPE
echo "$4" >"$3"
sync "$3"
systemctl stop waypoint-server
code=0
result=$("$1" server recover -yes -json -data-dir="$2") || code=$?
[ $code -eq 0 ] || [ -f "$2/pending.json" ] || rm -f "$3"
systemctl start --no-block waypoint-server
echo "$result"
exit $code
