# Ends and removes what arm-guard.sh has set up.
if [ -f /etc/systemd/system/waypoint-upgrade.service ]; then
	systemctl disable --quiet --now waypoint-upgrade.service
	rm /etc/systemd/system/waypoint-upgrade.service
	systemctl daemon-reload
fi
