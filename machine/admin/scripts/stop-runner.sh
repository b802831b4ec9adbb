# Writes the text $2 to the configuration $1, and stops the runner.
. ./lib/files.sh
rewrite "$1" "$2"
systemctl stop waypoint-runner.service
