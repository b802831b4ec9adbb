# Starts the machine service. If $2 is not empty, it is the new text of the environment file $1.
# It also writes the machine's ssh destination $4 to the file $3.
. ./lib/files.sh
write 644 root "$3" "$4"
if [ -z "$2" ]; then launch start waypoint-machine.service
else write 600 root "$1" "$2"; launch restart waypoint-machine.service
fi
# The service has given Docker the slice for containers. An engine that has work gets it with the next reboot.
if cmp -s /run/waypoint-docker-outdated /var/run/docker.pid &&
	[ "$(timeout 60 docker info --format '{{.ContainersRunning}} {{.Swarm.LocalNodeState}}')" = '0 inactive' ]; then
	systemctl reset-failed docker.service
	timeout 150 systemctl restart docker.service
fi
