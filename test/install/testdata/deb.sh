# The life of the Debian packages in the directory $1.
dpkg=(dpkg --no-triggers --refuse-downgrade) # the trigger of man-db takes long
pids() { cat /run/units/waypoint-{server,runner}.pid; }

"${dpkg[@]}" --install "$1"/waypoint_1.0.0-dev_*.deb
main_job
verdict=$(systemd-analyze verify --man=no /usr/lib/systemd/system/waypoint-{server,runner,machine,shutdown}.service 2>&1)
[[ $verdict != *waypoint* ]]

# An upgrade restarts both services, and keeps the configuration, the data and the app.
before=$(pids) app=$(pgrep -f '^/usr/bin/waypoint-entrypoint ')
"${dpkg[@]}" --install "$1"/waypoint_1.0.0_*.deb
systemctl is-active waypoint-server waypoint-runner
refute grep -xFf <(pids) <<<"$before"
[[ $(stat -c '%a %G' /etc/waypoint/server.hcl) == '640 waypoint' ]]
[[ $(pgrep -f '^/usr/bin/waypoint-entrypoint ') == "$app" ]]
waypoint project inspect hello

# A removal stops them and keeps the configuration, with which a new installation goes on.
"${dpkg[@]}" --remove waypoint
refute systemctl is-active waypoint-server
refute systemctl is-active waypoint-runner
refute test -e /usr/bin/waypoint
"${dpkg[@]}" --install "$1"/waypoint_1.0.0_*.deb
systemctl start waypoint-server
waypoint project inspect hello

# A purge leaves the data and its owner.
"${dpkg[@]}" --purge waypoint
refute test -e /etc/waypoint/server.hcl -o -L /etc/systemd/system/multi-user.target.wants/waypoint-server.service
refute dpkg-statoverride --list '/etc/waypoint/*'
[[ $(stat -c %U /var/lib/waypoint/root.keyring) == waypoint ]]
