# Stops and removes Waypoint's services, containers and networks. The volumes stay.
# The engine leaves its swarm, unless it has other services there.
systemctl stop waypoint-runner 2>/dev/null || true
command -v docker >/dev/null || exit 0
. ./lib/objects.sh
if services=$(timeout 30 docker service ls --quiet 2>/dev/null); then
	ours service ls | xargs -r docker service rm >/dev/null
	services=$(docker service ls --quiet)
fi
ours ps | xargs -r docker stop >/dev/null 2>&1 || true # The swarm may remove a container first.
if [ -z "$services" ] && [ "$(docker info --format '{{.Swarm.LocalNodeState}}')" != inactive ]; then
	docker swarm leave --force >/dev/null
fi
ours ps --all | xargs -r docker rm --force >/dev/null 2>&1 || true
if [ -n "$(ours ps)" ]; then
	echo 'some containers still run: see "docker ps"' >&2
	exit 1
fi
ours network ls | xargs -r docker network rm >/dev/null 2>&1 || true # Another container may use one.
