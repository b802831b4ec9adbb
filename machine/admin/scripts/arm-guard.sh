# Writes the script $2 to the directory $1, and lets it watch the units from $3 on. It runs when these are restarted, and
# also after a boot, in case the power fails before that.
. ./lib/files.sh
. ./disarm-guard.sh
guard=$1/guard
write 755 root "$guard" "$2"
shift 2
write 644 root /etc/systemd/system/waypoint-upgrade.service "[Unit]
Description=Waypoint: go back to the previous programs unless the new ones start

[Service]
ExecStart=$guard $*

[Install]
WantedBy=multi-user.target
"
systemctl enable --quiet waypoint-upgrade.service
sync /etc/systemd/system /etc/systemd/system/multi-user.target.wants
