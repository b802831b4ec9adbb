# Installs the package that is staged in $1. SYSTEMD_OFFLINE makes systemctl ignore the restarts that it asks for.
. ./lib/packages.sh
selection=$(dpkg --get-selections waypoint 2>/dev/null)
logged env SYSTEMD_OFFLINE=1 dpkg --force-confold --force-confmiss --install "$1/waypoint.deb"
case $selection in *hold) echo "$selection" | dpkg --set-selections ;; esac
systemctl daemon-reload
