# Stops the services for good. It also removes the machine from the private network, the links to volumes with
# copies, and the limits of containers. All of these outlive the machine service.
for unit in waypoint-server waypoint-runner waypoint-shutdown waypoint-machine; do
	if systemctl cat $unit >/dev/null 2>&1; then
		systemctl disable --quiet --now $unit
		systemctl reset-failed $unit 2>/dev/null || true
	fi
done
# A step with APT may still run. It writes the pins of Docker's packages only at its very start.
rm -f /etc/apt/preferences.d/00-waypoint /etc/needrestart/conf.d/waypoint.conf
ip link delete waypoint0 2>/dev/null || true
for table in 'inet waypoint' 'bridge waypoint' 'inet waypoint_downloads'; do
	nft "delete table $table" 2>/dev/null || true
done
rm -f /run/waypoint-confined-builds /run/waypoint-layers.sock /etc/waypoint/destination
rm -rf /run/waypoint-volumes /var/lib/waypoint-machine /etc/waypoint/machine.env /etc/waypoint/runner.env
# These are mounts of files and directories in volumes, whose files must stay.
umount --lazy /run/waypoint-volumes-subpaths/* 2>/dev/null || true
rm -d /run/waypoint-volumes-subpaths/* /run/waypoint-volumes-subpaths 2>/dev/null || true
# Docker uses the slice until it restarts, and a reload does not always lift the limits of a running slice.
units=/usr/local/lib/systemd/system
rm -f $units/waypoint.slice $units/waypoint-containers.slice $units/waypoint-builds.slice \
	$units/system.slice.d/10-waypoint.conf /run/waypoint-docker-outdated
systemctl daemon-reload
lift() { [ ! -w "/sys/fs/cgroup/$1" ] || echo "$2" >"/sys/fs/cgroup/$1"; }
lift waypoint.slice/memory.max max
lift waypoint.slice/pids.max max
lift memory/waypoint.slice/memory.limit_in_bytes -1
lift pids/waypoint.slice/pids.max max
parent='\s*"cgroup-parent":\s*"[^"]*waypoint-containers\.slice"'
if grep -qs "$parent" /etc/docker/daemon.json; then
	sed -z -i --follow-symlinks "s|$parent\s*,||; s|,\?$parent||" /etc/docker/daemon.json
	sync /etc/docker/daemon.json
fi
