# Restarts the runner without the drop-in $1.
. ./lib/files.sh
rm -f "$1"
systemctl daemon-reload
launch restart waypoint-runner.service
