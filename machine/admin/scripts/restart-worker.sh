# Restarts the engine of a worker that runs no containers. It prints "restarted", or "busy" if there are containers.
. ./lib/files.sh
swarm() { timeout 30 docker info --format "{{.Swarm.$1}}" 2>/dev/null || true; }
[ "$(swarm LocalNodeState) $(swarm ControlAvailable)" = "active false" ] || exit 0
containers=$(docker ps --quiet)
if [ -n "$containers" ]; then echo busy; exit 0; fi
launch restart docker.service
for _ in $(seq 60); do
	if [ "$(swarm LocalNodeState)" = active ]; then echo restarted; exit 0; fi
	sleep 1
done
echo 'it has not returned to the swarm: see "journalctl -u docker"' >&2
exit 1
