# ours COMMAND... runs a command of Docker that lists objects, and prints the IDs of those that Waypoint has made.
ours() {
	for label in project database copies toolbox relay; do
		timeout 60 docker "$@" --quiet --filter label=waypoint.$label
	done | sort -u
}
