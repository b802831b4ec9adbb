# Makes the runner look at its engine at once. A runner that has found its swarm broken waits for up to an hour.
systemctl daemon-reload
timeout 120 systemctl restart waypoint-runner
