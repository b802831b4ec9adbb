#!/bin/sh
# Watches the units in its arguments after an upgrade, and runs the script "restore" beside it unless they start and keep
# running. It needs neither the cluster nor the admin, and ends its own unit when it has decided.
set -eu
steady_for=30 down_for=15 limit=200 # seconds

steady=0 down=0 last=''
for _ in $(seq $limit); do
	now=$(systemctl show -p SubState -p MainPID "$@")
	case $now in *SubState=failed* | *SubState=auto-restart*) down=$((down + 1)) ;; esac
	if [ "$now" = "$last" ] && systemctl is-active "$@" | awk '$1 != "active" { exit 1 }'; then
		steady=$((steady + 1))
	else
		steady=0
	fi
	last=$now
	if [ $steady -ge $steady_for ] || [ $down -ge $down_for ]; then break; fi
	sleep 1
done

if [ $steady -lt $steady_for ]; then
	echo "the new programs do not keep running: going back to the previous ones"
	"$(dirname "$0")/restore" || true # If it refuses now, it would after each boot.
fi
systemctl disable --quiet waypoint-upgrade.service
