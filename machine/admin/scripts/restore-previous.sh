#!/bin/sh
# Puts back the programs and units that ran before the last "waypoint machine upgrade".
# It installs below /usr/local, where it overrides a Debian package and leaves that package's files alone.
set -eu
cd "$(dirname "$0")"
mkdir -p /usr/local/bin /usr/local/lib/systemd/system
cp -p --remove-destination bin/* /usr/local/bin
cp units/* /usr/local/lib/systemd/system
systemctl daemon-reload
for unit in waypoint-server waypoint-runner waypoint-machine; do
	if systemctl is-enabled --quiet $unit 2>/dev/null; then systemctl restart --no-block $unit; fi
done
