# Stops the services for good. It also removes the machine from the private network, and the links to volumes with
# copies. Both outlive the machine service.
for unit in waypoint-server waypoint-runner waypoint-shutdown waypoint-machine; do
	if systemctl cat $unit >/dev/null 2>&1; then
		systemctl disable --quiet --now $unit
		systemctl reset-failed $unit 2>/dev/null || true
	fi
done
ip link delete waypoint0 2>/dev/null || true
for table in 'inet waypoint' 'bridge waypoint' 'inet waypoint_downloads'; do
	nft "delete table $table" 2>/dev/null || true
done
rm -f /run/waypoint-confined-builds
rm -rf /run/waypoint-volumes /var/lib/waypoint-machine /etc/waypoint/machine.env /etc/waypoint/runner.env
# These are mounts of directories in volumes, whose files must stay.
umount --lazy /run/waypoint-volumes-subpaths/* 2>/dev/null || true
rmdir /run/waypoint-volumes-subpaths/* /run/waypoint-volumes-subpaths 2>/dev/null || true
