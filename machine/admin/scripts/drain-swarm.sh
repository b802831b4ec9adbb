# Lets the swarm stop its containers gracefully, because leaving a swarm kills them. Workers cannot do that, and the
# managers do it at the same time, so most calls fail.
for node in $(timeout 30 docker node ls --quiet 2>/dev/null); do
	timeout 30 docker node update --availability=drain "$node" >/dev/null 2>&1 || true
done
