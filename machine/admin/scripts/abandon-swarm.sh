# Takes the engine out of its swarm by force, if it is in one.
[ "$(docker info --format '{{.Swarm.LocalNodeState}}')" = inactive ] || docker swarm leave --force >/dev/null
# When all engines leave at once, one may keep listening at port 7946 until it restarts. It would join the next swarm,
# but none of that swarm's networks.
for _ in $(seq 15); do
	grep -Eqs ':1F0A 0+:0000 0A' /proc/net/tcp /proc/net/tcp6 || exit 0
	sleep 1
done
timeout 120 systemctl restart docker.service
