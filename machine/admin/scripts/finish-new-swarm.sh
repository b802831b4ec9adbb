# If the marker $1 exists, prints "new" and restarts the runner without the drop-in $2.
[ -f "$1" ] || exit 0
echo new
rm -f "$2"
. ./restart-runner.sh
