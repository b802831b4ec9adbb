# If the marker $1 exists, restarts the runner without the drop-in $2.
[ -f "$1" ] || exit 0
rm -f "$2"
. ./restart-runner.sh
