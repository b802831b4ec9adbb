# Makes the other manager a worker if this engine is one of two. Two managers lose their quorum with either machine.
[ "$(timeout 30 docker info --format '{{.Swarm.ControlAvailable}}')" = true ] || exit 0
for _ in $(seq 60); do
	# Commands fail while the swarm elects a leader.
	if nodes=$(docker node ls --format '{{.Self}} {{.ID}} {{.ManagerStatus}}'); then
		others=$(echo "$nodes" | awk '$1 == "false" && $3 != "" { print $2 }')
		[ "$(echo "$others" | wc -w)" -eq 1 ] || exit 0
		docker node demote "$others" >/dev/null || true
	fi
	sleep 1
done
echo 'the swarm still has two managers: see "docker node ls"' >&2
exit 1
