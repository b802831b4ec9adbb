# Leaves the swarm. The machine $1 becomes a manager if the swarm has no other one. The runner stops first, because it
# would join again. A manager gives up its vote while it runs, because the others may need that vote to agree on it.
swarm() { timeout 30 docker info --format "{{.Swarm.$1}}" 2>/dev/null || true; }
# within COMMAND... repeats a command for up to a minute.
within() {
	tries=0
	until "$@"; do
		tries=$((tries + 1))
		[ $tries -lt 60 ] || return 1
		sleep 1
	done
}
others_manage() { docker node ls --format '{{.Self}} {{.ManagerStatus}}' | grep -Eq '^false (Leader|Reachable)'; }
is_worker() { [ "$(swarm ControlAvailable)" = false ]; }

systemctl disable --quiet --now waypoint-runner 2>/dev/null || true
case $(swarm LocalNodeState) in "" | inactive) exit 0 ;; esac
if [ "$(swarm ControlAvailable)" = true ]; then
	if ! others_manage; then
		docker node promote -- "$1"
		within others_manage || { echo "$1 has not become a manager" >&2; exit 1; }
	fi
	# The answer can be lost while the swarm elects another leader.
	docker node demote "$(swarm NodeID)" || true
	within is_worker || { echo "it is still a manager: see \"docker node ls\"" >&2; exit 1; }
fi
within docker swarm leave
