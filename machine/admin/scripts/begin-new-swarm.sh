# Creates the marker $1, and restarts the runner with the drop-in $2, which lets it make a new swarm.
: >"$1"
mkdir -p "${2%/*}"
printf '[Service]\nEnvironment=WAYPOINT_SWARM_NEW=true\n' >"$2"
. ./restart-runner.sh
