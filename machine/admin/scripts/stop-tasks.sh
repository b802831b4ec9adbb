# Stops those of the swarm's containers that still run, as in a swarm without a quorum.
tasks() { docker ps --quiet --filter label=com.docker.swarm.task.id; }
tries=0
while [ -n "$(tasks)" ] && [ $tries -lt 60 ]; do
	sleep 1
	tries=$((tries + 1))
done
for task in $(tasks); do docker stop "$task" >/dev/null 2>&1 || true; done
