# Starts a Docker engine in the directory $1, unless it runs, and gives it the image "busybox", because
# there is no registry. Without a directory, the engine in DOCKER_HOST is somebody else's.
set -euo pipefail

answers() { [[ -S ${DOCKER_HOST#unix://} ]] && docker version >/dev/null 2>&1; }

# is_new succeeds if the engine is what test/current/with-docker promises: at least that version, with containerd's store.
is_new() {
	local version store
	read -r version store < <(docker info --format='{{.ServerVersion}} {{.DriverStatus}}')
	if ((${version%%.*} < WAYPOINT_TEST_NEW_DOCKER)) || [[ $store != *io.containerd.snapshotter.v1* ]]; then
		echo "the engine is Docker $version with $store, not Docker $WAYPOINT_TEST_NEW_DOCKER or later with containerd's image store" >&2
		return 1
	fi
}

if [[ -n $1 ]] && ! answers; then
	# An engine would use the containerd that it finds there.
	[[ ! -d /run/containerd ]] || mount -t tmpfs tmpfs /run/containerd
	# Since Docker 29, containers inherit the soft limit that systemd gives each service.
	((${WAYPOINT_TEST_NEW_DOCKER:-0} < 29)) || ulimit -Sn 1024
	setsid dockerd --data-root="$1/data" --exec-root="$1/run" --pidfile="$1/pid" --host="$DOCKER_HOST" \
		--exec-opt=native.cgroupdriver=cgroupfs --cgroup-parent="/${WAYPOINT_TEST_DOCKERD##*/}" \
		${WAYPOINT_TEST_NEW_DOCKER:+--feature=containerd-snapshotter=true} >"$1/log" 2>&1 </dev/null &
	for ((i = 0; ; i++)); do
		! answers || break
		if ((i >= 600)) || ! kill -0 $!; then
			tail -20 "$1/log"
			exit 1
		fi
		sleep 0.1
	done
	# Images get their packages at the address of the engine's bridge: see test/current/setup.
	if [[ -n ${WAYPOINT_TEST_CURRENT:-} ]]; then
		busybox httpd -p 172.17.0.1:3142 -h "$WAYPOINT_TEST_CURRENT/packages" >>"$1/log" 2>&1 </dev/null
	fi
fi
[[ -z ${WAYPOINT_TEST_NEW_DOCKER:-} ]] || is_new
if docker image inspect busybox >/dev/null 2>&1; then
	exit
fi
if [[ -z $1 ]]; then
	docker pull busybox
else
	root=$(mktemp -d)
	trap 'rm -r "$root"' EXIT
	mkdir -m 1777 "$root/tmp"
	mkdir "$root/bin" "$root/etc"
	cp "$(command -v busybox)" "$root/bin/busybox"
	chroot "$root" /bin/busybox --install -s /bin
	echo 'root:x:0:0::/:/bin/sh' >"$root/etc/passwd"
	tar --create --directory="$root" --owner=0 --group=0 . | docker import --change='CMD ["sh"]' - busybox
fi
