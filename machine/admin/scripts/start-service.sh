# Starts the machine service. If $2 is not empty, it is the new text of the environment file $1.
. ./lib/files.sh
if [ -z "$2" ]; then launch start waypoint-machine.service
else write 600 root "$1" "$2"; launch restart waypoint-machine.service
fi
