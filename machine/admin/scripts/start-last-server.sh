# Takes the program, the data directory and the text of the recovery's marker. A server does not start while its
# recovery is half done, so the script finishes a recovery to which the user has agreed before.
if [ -n "$3" ] && [ -f "$2/pending.json" ]; then
	systemctl stop waypoint-server
	"$1" server recover -yes -data-dir="$2" >/dev/null
fi
systemctl start --no-block waypoint-server
