# Writes the drop-in $1, with which the runner may make a new swarm after its next start.
. ./lib/files.sh
write 644 root "$1" '[Service]
Environment=WAYPOINT_SWARM_NEW=true
'
systemctl daemon-reload
